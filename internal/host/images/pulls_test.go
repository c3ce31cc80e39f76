package images

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
)

// registry is a fake engine that can pull one image with two layers.
type registry struct{ seen func() }

func (r registry) Load(_ context.Context, from io.Reader, tell func(exchange.ImageLayer)) error {
	tell(exchange.ImageLayer{ID: "copied", Phase: exchange.LayerUnpacking, Done: 3, Size: 9})
	_, err := io.Copy(io.Discard, from)
	return err
}

func (r registry) Pull(_ context.Context, ref string, tell func(exchange.ImageLayer)) error {
	if ref != "web:1" {
		return errors.New("no such image")
	}
	tell(exchange.ImageLayer{ID: "base", Phase: exchange.LayerPresent})
	tell(exchange.ImageLayer{ID: "code", Phase: exchange.LayerWaiting})
	tell(exchange.ImageLayer{ID: "code", Phase: exchange.LayerDownloading, Done: 20, Size: 40})
	r.seen()
	tell(exchange.ImageLayer{ID: "code", Phase: exchange.LayerDownloading})
	return nil
}

// neighbour is a fake peer that has one image.
type neighbour string

func (n neighbour) Image(_ context.Context, _, image string, to io.Writer) error {
	if image != string(n) {
		return &exchange.RemoteError{Message: "no image"}
	}
	_, err := io.Copy(to, strings.NewReader("an archive"))
	return err
}

func (n neighbour) Pulls(context.Context, string) ([]exchange.ImagePull, error) {
	return []exchange.ImagePull{{Host: "b", Image: string(n)}}, nil
}

func TestAPullIsReportedByLayer(t *testing.T) {
	r := replicatest.New(t)
	for _, h := range []string{"a", "b"} {
		r.Must(t, state.RegisterHost{Name: h, Server: h, Peer: h + ":1", Format: state.Format})
	}
	var pulls Tracker
	var midway []exchange.ImagePull
	f := Fetcher{
		Host: "a", Cluster: r, Peers: neighbour("web:2"), Pulls: &pulls, Log: slog.New(slog.DiscardHandler),
		Engine: registry{seen: func() { midway = pulls.Pulls() }},
	}
	for ref, ok := range map[string]bool{"web:1": true, "web:2": true, "web:3": false} {
		if err := f.Fetch(t.Context(), ref); (err == nil) != ok {
			t.Errorf("%s: %v", ref, err)
		}
	}
	halfway := exchange.ImagePull{Host: "a", Image: "web:1", Layers: []exchange.ImageLayer{
		{ID: "base", Phase: exchange.LayerPresent}, {ID: "code", Phase: exchange.LayerDownloading, Done: 20, Size: 40},
	}}
	whole := exchange.ImagePull{Host: "a", Image: "web:1", Layers: []exchange.ImageLayer{
		{ID: "base", Phase: exchange.LayerPresent}, {ID: "code", Phase: exchange.LayerComplete, Done: 40, Size: 40},
	}}
	copied := exchange.ImagePull{Host: "a", Image: "web:2", Source: "b", Layers: []exchange.ImageLayer{
		{ID: "copied", Phase: exchange.LayerComplete, Done: 9, Size: 9},
	}}
	failed := exchange.ImagePull{Host: "a", Image: "web:3", Error: "no such image"}
	times := cmpopts.IgnoreFields(exchange.ImagePull{}, "Began", "Ended")
	byImage := cmpopts.SortSlices(func(x, y exchange.ImagePull) bool { return x.Image < y.Image })
	if diff := cmp.Diff([]exchange.ImagePull{halfway}, only(midway, "web:1"), times); diff != "" {
		t.Errorf("in between (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]exchange.ImagePull{whole, copied, failed}, pulls.Pulls(), times, byImage, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("at the end (-want +got):\n%s", diff)
	}
	everywhere := Overview{Host: "a", Cluster: r, Here: &pulls, Peers: f.Peers}.AllPulls(t.Context())
	if len(everywhere) != 4 || everywhere[3].Host != "b" {
		t.Errorf("of all hosts: %+v", everywhere)
	}
}

// A release must not fail because the host that has its image is temporarily
// unreachable.
func TestImageFetchDistinguishesUnreachableHost(t *testing.T) {
	r := replicatest.New(t)
	for _, h := range []string{"a", "b"} {
		r.Must(t, state.RegisterHost{Name: h, Server: h, Peer: h + ":1", Format: state.Format})
	}
	for _, peers := range []Peers{neighbour("web:2"), silent{}} {
		f := Fetcher{Host: "a", Cluster: r, Peers: peers, Pulls: &Tracker{}, Log: slog.New(slog.DiscardHandler), Engine: registry{}}
		_, mute := peers.(silent)
		if err := f.Fetch(t.Context(), "web:3"); err == nil || errors.Is(err, ErrSilent) != mute {
			t.Errorf("%T: %v", peers, err)
		}
	}
}

// silent is a peer that does not respond.
type silent struct{ neighbour }

func (silent) Image(context.Context, string, string, io.Writer) error {
	return errors.New("connection refused")
}

func only(all []exchange.ImagePull, image string) (some []exchange.ImagePull) {
	for _, p := range all {
		if p.Image == image {
			some = append(some, p)
		}
	}
	return some
}

func TestImagesAreNotCopiedAcrossPlatforms(t *testing.T) {
	for platform, copied := range map[string]bool{"linux/amd64": true, "": true, "linux/arm64": false} {
		r := replicatest.New(t)
		r.Must(t, state.RegisterHost{Name: "a", Server: "a", Peer: "a:1", Format: state.Format, Platform: "linux/amd64"})
		r.Must(t, state.RegisterHost{Name: "b", Server: "b", Peer: "b:1", Format: state.Format, Platform: platform})
		f := Fetcher{Host: "a", Cluster: r, Peers: neighbour("web:2"), Pulls: &Tracker{}, Log: slog.New(slog.DiscardHandler), Engine: registry{}}
		if err := f.Fetch(t.Context(), "web:2"); (err == nil) != copied || (err != nil && !strings.Contains(err.Error(), "b is linux/arm64")) {
			t.Errorf("peer on %q: %v", platform, err)
		}
	}
}

// rejecting is a fake engine that reads each archive and then rejects it.
type rejecting struct{ registry }

func (r rejecting) Load(ctx context.Context, from io.Reader, tell func(exchange.ImageLayer)) error {
	return errors.Join(r.registry.Load(ctx, from, tell), errors.New("no layers"))
}

func TestAnUnusableCopyFallsBackToTheRegistry(t *testing.T) {
	r := replicatest.New(t)
	for _, h := range []string{"a", "b"} {
		r.Must(t, state.RegisterHost{Name: h, Server: h, Peer: h + ":1", Format: state.Format})
	}
	pulled := false
	f := Fetcher{
		Host: "a", Cluster: r, Peers: neighbour("web:1"), Pulls: &Tracker{}, Log: slog.New(slog.DiscardHandler),
		Engine: rejecting{registry{seen: func() { pulled = true }}},
	}
	if err := f.Fetch(t.Context(), "web:1"); err != nil || !pulled {
		t.Errorf("pulled %t: %v", pulled, err)
	}
	// Waiting for the other host would not help.
	f.Peers = neighbour("web:2")
	if err := f.Fetch(t.Context(), "web:2"); err == nil || errors.Is(err, ErrSilent) || !strings.Contains(err.Error(), "no layers") {
		t.Errorf("without a registry: %v", err)
	}
}

package deploy_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/state"
)

var errDenied = errors.New("pull access denied")

// privateImage can be pulled only by the host login. The other hosts can copy it afterward.
type privateImage struct {
	login string
	mu    sync.Mutex
	on    map[string]bool
}

func (p *privateImage) Fetch(_ context.Context, address, _ string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if address != p.login && len(p.on) == 0 {
		return errDenied
	}
	p.on[address] = true
	return nil
}

type ownFetch struct{ *privateImage }

func (o ownFetch) Fetch(ctx context.Context, image string) error {
	return o.privateImage.Fetch(ctx, "here", image)
}

const secondHost, thirdHost = "192.0.2.2:7946", "192.0.2.3:7946"

func privateRegistry(t *testing.T, login string) (*deploy.Releases, *privateImage, shelf) {
	r, local := deployer(t)
	for name, peer := range map[string]string{"b": secondHost, "c": thirdHost} {
		if err := r.Cluster.Propose(t.Context(), state.RegisterHost{Name: name, Peer: peer, CPUs: 4, Memory: 8 << 30, Format: state.Format}); err != nil {
			t.Fatal(err)
		}
	}
	image := &privateImage{login: login, on: map[string]bool{}}
	r.Images = ownFetch{image}
	r.Peers = image
	return r, image, local
}

const privateFile = `services: {web: {image: "shop:1"}}`

func TestLoginOnAnyHostIsEnough(t *testing.T) {
	for _, login := range []string{"here", secondHost, thirdHost} {
		r, image, _ := privateRegistry(t, login)
		if err := r.Obtain(t.Context(), "shop:1"); err != nil || !image.on["here"] {
			t.Errorf("login on %s: the image cannot be pinned: %v", login, err)
		}
		clear(image.on)
		if deployText(t, r, exchange.Deploy{Text: privateFile}); len(image.on) != 3 {
			t.Errorf("login on %s: the image is on %v", login, image.on)
		}
	}
	r, _, _ := privateRegistry(t, "no host")
	if _, err := r.Deploy(t.Context(), exchange.Deploy{Text: privateFile}); err == nil || strings.Count(err.Error(), errDenied.Error()) != 3 {
		t.Errorf("without a login: %v", err)
	}
}

func TestPullUsesTheLoginOfAnotherHost(t *testing.T) {
	r, _, local := privateRegistry(t, thirdHost)
	r.Pull = func(context.Context, string) (state.Pin, error) { return state.Pin{}, errDenied }
	r.PullThrough = func(_ context.Context, h state.Host, image string) (state.Pin, error) {
		if h.Peer != thirdHost {
			return state.Pin{}, errDenied
		}
		local.put(image, "shop:1-pulled", time.Time{})
		return local[image].Pin, nil
	}
	if got, _ := deployText(t, r, exchange.Deploy{Text: privateFile, Pull: true}); got["web"] != "shop:1-pulled" {
		t.Errorf("the images are %v", got)
	}
}

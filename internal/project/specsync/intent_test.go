package specsync

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
)

// specOf returns a spec with one service for each image, named after the image.
func specOf(images ...string) state.Spec {
	text := strings.Join(images, "\n") + "\n"
	spec := state.Spec{Source: text, Hash: text, Services: map[string]state.Service{}}
	for _, image := range images {
		name, _, _ := strings.Cut(image, ":")
		spec.Services[name] = state.Service{Name: name, Hash: image, Container: state.Container{Image: image}}
	}
	return spec
}

// editing runs a Sync in virtual time. edit returns the state once the Sync is idle.
func editing(t *testing.T, test func(t *testing.T, k *replicatest.Cluster, edit func(...string) state.Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		k := replicatest.New(t, "a")
		initial, _ := k.Current()
		a, _ := initial.Hosts.Get("a")
		if err := k.Propose(t.Context(), state.RegisterHost{Name: "a", Server: a.Server, Address: a.Address, Format: state.Format}); err != nil {
			t.Fatal(err)
		}
		h := newFileHost(t, "a", "")
		edits := make(chan Edit)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = New("a", k, NewDiskFile(h.file, h.state), slog.New(slog.DiscardHandler)).Run(ctx, edits) }()
		test(t, k, func(images ...string) state.Cluster {
			synctest.Wait()
			spec := specOf(images...)
			h.edit(spec.Source)
			edits <- Edit{Text: spec.Source, Spec: &spec}
			synctest.Wait()
			c, _ := k.Current()
			return c
		})
	})
}

func TestRemovalWaitsForTheRestOfTheFile(t *testing.T) {
	editing(t, func(t *testing.T, k *replicatest.Cluster, edit func(...string) state.Cluster) {
		edit("api:1", "web:1")
		edit("api:2")
		time.Sleep(2 * time.Second)
		if c := edit("api:2", "web:1"); c.Spec.Revision != 2 || len(c.Spec.Services) != 2 {
			t.Fatalf("revision %d is %q, want only the complete file to be applied", c.Spec.Revision, c.Spec.Source)
		}
		edit("api:2")
		time.Sleep(removalDelay + time.Second)
		if c, _ := k.Current(); len(c.Spec.Services) != 1 {
			t.Error("a removal that stays is not applied")
		}
	})
}

func TestOnlyLosesText(t *testing.T) {
	const before = "a: 1\nb: 20\nc: 3\n"
	inFile := func(text string) state.Spec {
		return state.Spec{Inputs: &state.Inputs{Files: []state.InputFile{{Name: "app.env", Data: []byte(text)}}}}
	}
	for after, want := range map[string]bool{
		"": true, "a: 1\nc: 3\n": true, "a: 1\nb: 2": true, before: false, "a: 1\nb: 2\nc: 3\n": false, before + "d: 4\n": false,
	} {
		if onlyLosesText(state.Spec{Source: before}, state.Spec{Source: after}) != want || onlyLosesText(inFile(before), inFile(after)) != want {
			t.Errorf("%q: want %t", after, want)
		}
	}
}

func TestEditThatUndoesADeployWarns(t *testing.T) {
	for _, tc := range []struct {
		by, image, want string
		last            int
	}{
		{"ci", "web:1", "2 ci web:2 web:1", 2},
		{"ci", "web:1", "80 ci web:80 web:1", 80},
		{"ci", "web:2", "", 2},
		{"ci", "web:3", "", 2},
		{editAuthor + "b", "web:1", "", 2},
	} {
		editing(t, func(t *testing.T, k *replicatest.Cluster, edit func(...string) state.Cluster) {
			edit("web:1")
			for n := 2; n <= tc.last; n++ {
				if err := k.Propose(t.Context(), state.SetSpec{Spec: specOf(fmt.Sprint("web:", n)), Base: uint64(n - 1), By: tc.by}); err != nil {
					t.Fatal(err)
				}
			}
			got := ""
			for _, e := range edit(tc.image, "api:1").EventsAfter(0) {
				if e.Kind == state.EventDeployUndone {
					got += fmt.Sprintf("%d %s %s %s", e.Previous, e.By, e.Object, e.Target)
				}
			}
			if got != tc.want {
				t.Errorf("%+v: got %q", tc, got)
			}
		})
	}
}

package deploy_test

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/state"
)

// deployer returns Releases for one host that has the given images.
func deployer(t *testing.T, names ...string) (*deploy.Releases, shelf) {
	k, images := replicatest.New(t), shelf{}
	k.Must(t, state.RegisterHost{Name: "a", CPUs: 4, Memory: 8 << 30, Format: state.Format})
	for _, name := range names {
		images.put(name, name+"-local", time.Time{})
	}
	return &deploy.Releases{
		Host: "a", Cluster: k, Images: anyImage{}, File: compose.File{Path: filepath.Join(t.TempDir(), "shop", "compose.yml")},
		Pin:    deploy.Pins{Names: images, Log: slog.New(slog.DiscardHandler)}.Pin,
		BackUp: func(context.Context, state.Cluster, string) error { return nil },
	}, images
}

type anyImage struct{}

func (anyImage) Fetch(context.Context, string) error { return nil }

// deployText returns the resulting images by service, and the warnings.
func deployText(t *testing.T, r *deploy.Releases, d exchange.Deploy) (map[string]string, string) {
	t.Helper()
	done, err := r.Deploy(t.Context(), d)
	if err != nil {
		t.Fatal(err)
	}
	c, _ := r.Cluster.Current()
	images := map[string]string{}
	for name, s := range c.Spec.Services {
		images[name] = s.Container.Image
	}
	return images, strings.Join(done.Warnings, "\n")
}

func TestServicesThatShareAnImageMoveTogether(t *testing.T) {
	const file = `x-app: &app
  image: shop:1
services:
  web: {image: "shop:1"}
  worker:
    <<: *app
  migrate: {image: "shop:1"}
  db: {image: "postgres:16"}
  dump: {image: "postgres:16", x-database: false}
`
	type images = map[string]string
	for name, tc := range map[string]struct {
		deploy  exchange.Deploy
		changed images
		says    string
	}{
		"one is named": {exchange.Deploy{Images: images{"web": "shop:2"}},
			images{"web": "shop:2", "worker": "shop:2", "migrate": "shop:2"}, "migrate shares the image of web and also gets shop:2"},
		"with a file": {exchange.Deploy{Text: file, Images: images{"web": "shop:2"}},
			images{"web": "shop:2", "worker": "shop:2", "migrate": "shop:2"}, "worker shares the image of web"},
		"only": {exchange.Deploy{Images: images{"web": "shop:2"}, Only: true}, images{"web": "shop:2"}, ""},
		"all are named": {exchange.Deploy{Images: images{"web": "shop:2", "worker": "shop:1", "migrate": "shop:3"}},
			images{"web": "shop:2", "migrate": "shop:3"}, ""},
		"different tags": {exchange.Deploy{Images: images{"web": "shop:2", "worker": "shop:3"}},
			images{"web": "shop:2", "worker": "shop:3"}, "migrate shares the image of worker but keeps shop:1"},
		"another repository": {exchange.Deploy{Images: images{"web": "front:1"}}, images{"web": "front:1"}, "front:1 is in another repository"},
		"a database":         {exchange.Deploy{Images: images{"dump": "postgres:17"}}, images{"dump": "postgres:17"}, "keeps postgres:16, because it is a database"},
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := deployer(t)
			want, _ := deployText(t, r, exchange.Deploy{Text: file})
			maps.Copy(want, tc.changed)
			got, said := deployText(t, r, tc.deploy)
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			if !strings.Contains(said, tc.says) || (tc.says == "" && said != "") {
				t.Errorf("the warnings are %q, want %q", said, tc.says)
			}
		})
	}
}

func TestDeployPullsTagsAgain(t *testing.T) {
	const file = `services:
  web: {image: "shop:1", pull_policy: always}
  worker: {image: "shop:1"}
  cache: {image: "cache:1"}
  own: {image: "own:1", pull_policy: never}
`
	r, local := deployer(t, "shop:1", "cache:1", "own:1")
	var pulled []string
	pushed := "a"
	r.Pull = func(_ context.Context, image string) (state.Pin, error) {
		if pushed == "" {
			return state.Pin{}, errors.New("the registry is down")
		}
		// The host has neither the pinned image nor a newer creation time to go by.
		pin := state.Pin{Image: image + "-" + pushed, Digest: "sha256:" + pushed}
		pulled, local[image] = append(pulled, image), state.NamedImage{Pin: pin}
		return pin, nil
	}
	for _, step := range []struct {
		pushed             string
		deploy             exchange.Deploy
		pulled, web, cache string
	}{
		{"a", exchange.Deploy{Text: file}, "shop:1", "shop:1-a", "cache:1-local"},
		{"b", exchange.Deploy{Text: file}, "shop:1", "shop:1-b", "cache:1-local"},
		{"c", exchange.Deploy{Images: map[string]string{"worker": "shop:1"}}, "shop:1", "shop:1-c", "cache:1-local"},
		{"d", exchange.Deploy{Images: map[string]string{"cache": "cache:1"}}, "", "shop:1-c", "cache:1-local"},
		{"d", exchange.Deploy{Pull: true}, "cache:1 shop:1", "shop:1-d", "cache:1-d"},
	} {
		pushed, pulled = step.pushed, nil
		got, _ := deployText(t, r, step.deploy)
		want := map[string]string{"web": step.web, "worker": step.web, "cache": step.cache, "own": "own:1-local"}
		if !cmp.Equal(want, got) || strings.Join(pulled, " ") != step.pulled {
			t.Errorf("%+v: pulled %v and got %v", step, pulled, got)
		}
	}
	before, _ := r.Cluster.Current()
	if done, err := r.Deploy(t.Context(), exchange.Deploy{Pull: true}); err != nil || done.Revision != before.Spec.Revision {
		t.Errorf("no tag has moved: %+v, %v", done, err)
	}
	pushed = ""
	if _, err := r.Deploy(t.Context(), exchange.Deploy{Text: file}); err == nil || !strings.Contains(err.Error(), "cannot pull the image of web: the registry is down") {
		t.Errorf("got %v", err)
	}
}

func TestServiceWhoseImageIsAnAliasSharesIt(t *testing.T) {
	r, _ := deployer(t)
	deployText(t, r, exchange.Deploy{Text: "x-image: &image shop:1\nservices:\n  web: {image: \"shop:1\"}\n  worker:\n    image: *image\n"})
	got, said := deployText(t, r, exchange.Deploy{Images: map[string]string{"web": "shop:2"}})
	if got["web"] != "shop:2" || got["worker"] != "shop:2" || !strings.Contains(said, "worker shares the image of web and also gets shop:2") {
		t.Errorf("images %v, warnings %q", got, said)
	}
}

func TestOnlyLeavesServicesThatInheritTheImage(t *testing.T) {
	r, _ := deployer(t)
	deployText(t, r, exchange.Deploy{Text: "services:\n  web: &web {image: shop:1}\n  worker: {<<: *web}\n  cron: {extends: web}\n"})
	got, _ := deployText(t, r, exchange.Deploy{Images: map[string]string{"web": "shop:2"}, Only: true})
	if want := (map[string]string{"web": "shop:2", "worker": "shop:1", "cron": "shop:1"}); !cmp.Equal(want, got) {
		t.Errorf("images %v, want %v", got, want)
	}
}

func TestDeployWarnsAboutPullThatPolicyForbids(t *testing.T) {
	r, local := deployer(t, "here:1")
	r.Names = local
	_, warnings := deployText(t, r, exchange.Deploy{Text: `services:
  here: {image: "here:1", pull_policy: never}
  absent: {image: "absent:1", pull_policy: never}
  pulled: {image: "pulled:1"}
`})
	if !strings.Contains(warnings, "absent has pull_policy: never, but a lacks absent:1") || strings.Count(warnings, "pull_policy") != 1 {
		t.Errorf("warnings %q", warnings)
	}
}

func TestDeployingPausedReleaseAgainResumesIt(t *testing.T) {
	const text = "services: {web: {image: 'web:1', restart: always}}"
	for name, again := range map[string]exchange.Deploy{"same file": {Text: text}, "no file": {}} {
		t.Run(name, func(t *testing.T) {
			r, _ := deployer(t, "web:1")
			deployText(t, r, exchange.Deploy{Text: text})
			if err := r.Cluster.Propose(t.Context(), state.PauseRollout{Revision: 1, Why: "failed"}); err != nil {
				t.Fatal(err)
			}
			deployText(t, r, again)
			if c, _ := r.Cluster.Current(); c.Spec.Revision != 1 || !c.Rollout.Active() {
				t.Errorf("revision %d is active, and the rollout is %+v", c.Spec.Revision, c.Rollout)
			}
		})
	}
}

func TestDatabaseVersionIsCheckedBeforeADeployAndARollback(t *testing.T) {
	r, _ := deployer(t)
	r.ImageEnvironment = func(_ context.Context, image string) []string {
		return map[string][]string{"postgres:latest": {"PG_MAJOR=18"}}[image]
	}
	// serve completes the active release.
	serve := func() {
		t.Helper()
		c, _ := r.Cluster.Current()
		record := state.Storage{Service: "db", Host: "a", Served: true}
		m := c.Spec.DataOf("db")[0]
		record.Type, record.Source, record.Target = m.Type, m.Source, m.Target
		if err := r.Cluster.Propose(t.Context(), state.FinishRollout{Revision: c.Spec.Revision}); err != nil {
			t.Fatal(err)
		}
		if _, wrapped := r.Cluster.(withStorage); !wrapped {
			r.Cluster = withStorage{r.Cluster, record}
		}
	}
	deployText(t, r, exchange.Deploy{Text: "services:\n  db: {image: 'postgres:17', volumes: ['db:/var/lib/postgresql/data']}\nvolumes: {db: {}}\n"})
	serve()
	upgrade := exchange.Deploy{Images: map[string]string{"db": "postgres:latest"}}
	if _, err := r.Deploy(t.Context(), upgrade); err == nil || !strings.Contains(err.Error(), "PostgreSQL 18 on the data of PostgreSQL 17") {
		t.Fatalf("the deploy: %v", err)
	}
	upgrade.NoVersionCheck = true
	deployText(t, r, upgrade)
	if err := r.Reachable(t.Context(), 1); err != nil {
		t.Errorf("a rollback before the new version has started: %v", err)
	}
	serve()
	if err := r.Reachable(t.Context(), 1); err == nil || !strings.Contains(err.Error(), "PostgreSQL 17 on the data of PostgreSQL 18") {
		t.Errorf("a rollback after the new version has started: %v", err)
	}
}

// withStorage is a cluster with a storage record.
type withStorage struct {
	deploy.Cluster
	record state.Storage
}

func (k withStorage) Current() (state.Cluster, <-chan struct{}) {
	c, changed := k.Cluster.Current()
	c.Storage = c.Storage.Put(k.record.Key(), k.record)
	return c, changed
}

// emptyPeers are hosts that have no images.
type emptyPeers struct{}

func (emptyPeers) Fetch(context.Context, string, string) error { return errors.New("no such image") }

func TestSilentHostDoesNotPreventARollback(t *testing.T) {
	r, _ := deployer(t, "web:1", "web:2")
	deployText(t, r, exchange.Deploy{Text: "services:\n  web: {image: 'web:1'}\n"})
	deployText(t, r, exchange.Deploy{Images: map[string]string{"web": "web:2"}})
	if err := r.Cluster.Propose(t.Context(), state.RegisterHost{Name: "b", CPUs: 4, Memory: 8 << 30, Format: state.Format}); err != nil {
		t.Fatal(err)
	}
	r.Peers, r.Ping = emptyPeers{}, func(context.Context, string) error { return nil }
	if err := r.Reachable(t.Context(), 1); err == nil || !strings.Contains(err.Error(), "b: no such image") {
		t.Errorf("with a host that lacks the image: %v", err)
	}
	r.Ping = func(context.Context, string) error { return context.DeadlineExceeded }
	if err := r.Reachable(t.Context(), 1); err != nil {
		t.Errorf("with a silent host: %v", err)
	}
}

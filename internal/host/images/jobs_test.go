package images

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

type fixedCluster struct{ state.Cluster }

func (c fixedCluster) Current() (state.Cluster, <-chan struct{}) { return c.Cluster, nil }

func TestPrunedJobImagesAreFetchedOrReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := state.New()
		c.Hosts = c.Hosts.Put("a", state.Host{Name: "a"})
		c.Homes = c.Homes.Put("elsewhere", state.Home{Service: "elsewhere", Host: "b"})
		c.Spec.Services = map[string]state.Service{"web": {Name: "web", Container: state.Container{Image: "web"}}}
		for _, name := range []string{"built", "pushed", "elsewhere"} {
			c.Spec.Services[name] = state.Service{
				Name: name, Job: &state.Job{Schedule: "@daily"}, Container: state.Container{Image: name}, Stateful: name == "elsewhere",
			}
		}
		present, fetches := map[string]bool{}, map[string]int{}
		j := JobImages{
			Host: "a", Cluster: fixedCluster{c},
			Has: func(_ context.Context, image string) (bool, error) { return present[image], nil },
			Fetch: func(_ context.Context, image string) error {
				if fetches[image]++; image != "pushed" {
					return errors.New("not found")
				}
				present[image] = true
				return nil
			},
		}
		for _, wait := range []time.Duration{0, jobsEvery, retryDelay} {
			time.Sleep(wait)
			j.check(t.Context())
			if got := j.Missing(); len(got) != 1 || !strings.Contains(got["built"], "the next run of built") {
				t.Errorf("missing images: %v", got)
			}
		}
		if want := map[string]int{"built": 2, "pushed": 1}; !maps.Equal(fetches, want) {
			t.Errorf("fetches: %v, want %v", fetches, want)
		}
		present["built"] = true
		if j.check(t.Context()); len(j.Missing()) != 0 {
			t.Errorf("missing after a deploy: %v", j.Missing())
		}
	})
}

func (fixedCluster) Connected() bool { return true }

package state_test

import (
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/docker/enginetest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var kit enginetest.Kit

func TestMain(m *testing.M) { testenv.Main(m, kit.Close) }

// greedy returns a service of a project that claims a high priority.
func greedy(project string, expire time.Duration, k state.Container) (state.Cluster, state.Service) {
	c := state.New()
	c.Projects = c.Projects.Put(project, state.Project{Name: project, Expire: expire})
	k.Resources = state.Resources{CPULimit: 1, CPUReservation: 1}
	k.Settings = state.Settings{CPUShares: 4096, OOMScoreAdjust: -500, OOMKillDisable: true}
	return c, state.Service{Name: project + ".web", Project: project, Container: k}
}

func TestPermanentProjectKeepsItsSettings(t *testing.T) {
	c, s := greedy("staging", 0, state.Container{})
	if got := state.WithPriority(c, s); !reflect.DeepEqual(got, s.Container) {
		t.Errorf("got %+v, want %+v", got, s.Container)
	}
}

func TestPreviewKeepsTheLowestPriorityAfterAResize(t *testing.T) {
	e := kit.New(t)
	k := state.WithPriority(greedy("pr-1", time.Hour, e.Container("serve", "80")))
	id := e.Run(e.Launch(k)).ID
	k.Resources.CPULimit = 0.5
	if _, err := e.Limit(t.Context(), id, k.Resources); err != nil {
		t.Fatal(err)
	}
	got, err := e.Docker.ContainerInspect(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	if h := got.HostConfig; h.CPUShares != 2 || h.NanoCPUs != 5e8 || (h.OomKillDisable != nil && *h.OomKillDisable) {
		t.Errorf("the container has the resources %+v", h.Resources)
	}
	score, err := os.ReadFile(fmt.Sprintf("/proc/%d/oom_score_adj", got.State.Pid))
	if err != nil || strings.TrimSpace(string(score)) != "1000" {
		t.Errorf("the process has the OOM score %q: %v", score, err)
	}
}

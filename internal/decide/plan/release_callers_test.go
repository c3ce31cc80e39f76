package plan_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// twoTiers returns a site and the backend that it calls. link connects the two.
func twoTiers(version string, link func(site, api *state.Service)) []state.Service {
	site, api := shop("front", "f1", 2), web(version, 3)
	api.Name = "api"
	site.Container.Networks = []state.Attachment{{Network: "shop", Aliases: []string{"front"}}}
	api.Container.Networks = []state.Attachment{{Network: "shop", Aliases: []string{"api"}}}
	link(&site, &api)
	return []state.Service{site, api}
}

func dependsOnAPI(site, _ *state.Service) { site.DependsOn = []state.Dependency{{Service: "api"}} }

// keepConnections makes the site use the backend's oldest instances until they have stopped. A fraction of the
// site's requests always fails, and another while it uses v2.
func (v *visited) keepConnections(always, withNew float64) {
	v.lingers = func(i state.Instance) bool { return i.Service == "api" && v.age(i) < v.DrainTimeOf(i) }
	v.behave = func(state.Instance) behavior {
		var oldest state.Instance
		for i := range v.Of("api") {
			if oldest.ID == "" || i.PlacedAt.Before(oldest.PlacedAt) {
				oldest = i
			}
		}
		if isV2(oldest) {
			return behavior{errors: max(always, withNew)}
		}
		return behavior{errors: always}
	}
}

func TestBrokenBackendIsRolledBack(t *testing.T) {
	variable := func(text string) func(site, _ *state.Service) {
		return func(site, _ *state.Service) { site.Container.Environment = []string{text} }
	}
	for name, tc := range map[string]struct {
		link func(site, api *state.Service)
		want state.ReleaseState
	}{
		"depends_on": {dependsOnAPI, state.ReleaseFailed},
		"expose":     {func(_, api *state.Service) { api.Container.Expose = []string{"4000"} }, state.ReleaseFailed},
		"a URL":      {variable("API_URL=http://user:secret@api/v1"), state.ReleaseFailed},
		"an address": {variable("API=api:4000"), state.ReleaseFailed},

		"only the word": {variable("ROLE=api"), state.ReleaseHealthy},
		"another host":  {variable("API_URL=https://api.example.test/api:1"), state.ReleaseHealthy},
		"another network": {func(site, api *state.Service) {
			api.Container.Expose, site.Container.Networks[0].Network = []string{"4000"}, "public"
		}, state.ReleaseHealthy},
	} {
		t.Run(name, func(t *testing.T) {
			v := visit(t, 1, twoTiers("v1", tc.link)...)
			v.keepConnections(0, 1)
			v.serve(60)
			if got, why := v.deploy(twoTiers("v2", tc.link)...); got != tc.want {
				t.Errorf("the release is %s: %s", got, why)
			}
		})
	}
}

func TestGoodBackendTakesOneDrainLonger(t *testing.T) {
	took := func(seed uint64, background float64, keepsConnections bool) time.Duration {
		v := visit(t, seed, twoTiers("v1", dependsOnAPI)...)
		if v.keepConnections(background, 0); !keepsConnections {
			v.lingers = nil
		}
		v.serve(60)
		began := v.now
		if got, why := v.deploy(twoTiers("v2", dependsOnAPI)...); got != state.ReleaseHealthy {
			t.Errorf("seed %d with %.0f%% errors: the release is %s: %s", seed, 100*background, got, why)
		}
		return v.now.Sub(began)
	}
	if longer := took(1, 0, true) - took(1, 0, false); longer > state.DefaultDrain {
		t.Errorf("open connections delay the verdict by %s", longer)
	}
	for seed := range uint64(50) {
		for _, background := range []float64{0.01, 0.05, 0.3, 1} {
			took(seed, background, true)
		}
	}
}

func TestBackendOfIdleSiteIsNotAwaited(t *testing.T) {
	v := visit(t, 1, twoTiers("v1", dependsOnAPI)...)
	v.keepConnections(0, 0)
	v.rate = 0
	clear(v.seconds)
	began := v.now
	if got, _ := v.deploy(twoTiers("v2", dependsOnAPI)...); got != state.ReleaseHealthy || v.now.Sub(began) >= state.DefaultDrain {
		t.Errorf("the release is %s after %s", got, v.now.Sub(began))
	}
}

func TestOutageOfABackendFailsNoReleaseOfAnother(t *testing.T) {
	stack := func(version string) []state.Service {
		exporter := web(version, 1)
		exporter.Name, exporter.Container.Expose = "exporter", []string{"9100"}
		exporter.Container.Networks = []state.Attachment{{Network: "shop", Aliases: []string{"exporter"}}}
		calls := func(site, _ *state.Service) { site.Container.Environment = []string{"API=http://api:4000"} }
		return append(twoTiers("v1", calls), exporter)
	}
	v := visit(t, 1, stack("v1")...)
	v.serve(60)
	v.startup = 2 * time.Second
	v.release(stack("v2")...)
	revision := v.Spec.Revision
	v.serve(3)
	v.startup = time.Hour
	v.behave = func(state.Instance) behavior { return behavior{errors: 1} }
	for range 60 {
		for i := range v.Replicas("api") {
			if i.Phase == state.Ready && i.Unhealthy == "" {
				v.must(state.ReportHealth{ID: i.ID, Unhealthy: "its health check fails"})
			}
		}
		v.step()
	}
	if got, why := v.stands(revision); got == state.ReleaseFailed {
		t.Error(why)
	}
}

package state_test

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func checksumsOf(t *testing.T, c state.Cluster) state.Checksums {
	t.Helper()
	sums, err := c.Checksums()
	if err != nil {
		t.Fatal(err)
	}
	return sums
}

func clusterToSum() state.Cluster {
	c := state.New()
	c.Time = time.Date(2026, 3, 29, 0, 30, 0, 0, time.UTC)
	c.Spec.Inputs = &state.Inputs{Files: []state.InputFile{{ID: "1", Data: []byte("secret")}}}
	c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", SpecError: "cut in a rune \xc3", Labels: map[string]string{"x": "1", "y": "2", "z": "3"}})
	c.Scales = c.Scales.Put("web", state.Scale{Service: "web"})
	return c
}

func TestChecksumsIgnoreHarmlessDifferences(t *testing.T) {
	want := checksumsOf(t, clusterToSum())
	for name, change := range map[string]func(*state.Cluster){
		"time zone":     func(c *state.Cluster) { c.Time = c.Time.In(time.FixedZone("CET", 3600)) },
		"empty list":    func(c *state.Cluster) { c.Retired = []string{} },
		"emptied table": func(c *state.Cluster) { c.Locks = c.Locks.Put("a", state.Lock{}).Delete("a") },
		"empty map":     func(c *state.Cluster) { c.Spec.Services = map[string]state.Service{} },
		"wording":       func(c *state.Cluster) { c.Events = c.Events.Put("1", state.Event{Message: "reworded"}) },
		"snapshot": func(c *state.Cluster) {
			var snapshot bytes.Buffer
			_, err := c.WriteTo(&snapshot)
			if err == nil {
				*c, err = state.Read(&snapshot)
			}
			if err != nil {
				t.Fatal(err)
			}
		},
	} {
		c := clusterToSum()
		change(&c)
		if parts := checksumsOf(t, c).Differences(want); len(parts) > 0 {
			t.Errorf("%s: %v differ", name, parts)
		}
	}
}

func TestChecksumsNameThePartThatDiffers(t *testing.T) {
	original := checksumsOf(t, clusterToSum())
	for want, change := range map[string]func(*state.Cluster){
		"spec":    func(c *state.Cluster) { c.Spec.Inputs.Files[0].Data = []byte("secreT") },
		"scales":  func(c *state.Cluster) { c.Scales = c.Scales.Put("web", state.Scale{Service: "web", Hold: new(0)}) },
		"hosts":   func(c *state.Cluster) { c.Hosts = c.Hosts.Delete("a") },
		"retired": func(c *state.Cluster) { c.Retired = []string{"image"} },
	} {
		c := clusterToSum()
		change(&c)
		if got := checksumsOf(t, c).Differences(original); !slices.Equal(got, []string{want}) {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

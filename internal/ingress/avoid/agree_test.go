package avoid

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// traced is a request of a trace. Its instance counts from 1.
type traced struct {
	at       time.Duration
	instance int
	accesslog.Attempt
}

// trouble changes the requests of a trace from troubleFrom on.
type trouble struct {
	name string
	// avoided lists the instances that must be avoided, with the kind of symptom.
	avoided string
	change  func(r *traced, dice float64)
}

const troubleFrom, traceLength = 20 * time.Second, 140 * time.Second

func failing(fraction float64, upTo int) func(*traced, float64) {
	return func(r *traced, dice float64) {
		if r.instance <= upTo && dice < fraction {
			r.Status = 500
		}
	}
}

func taking(took time.Duration, fraction float64, upTo, status int) func(*traced, float64) {
	return func(r *traced, dice float64) {
		if r.instance <= upTo && dice < fraction {
			r.Took, r.Status = took, status
		}
	}
}

func troubles() []trouble {
	const all = 99
	return []trouble{
		{"none", "", failing(0, 0)},
		{"one fails", "1:fails", failing(1, 1)},
		{"one fails half", "1:fails", failing(0.5, 1)},
		{"one fails a tenth", "1:fails", failing(0.1, 1)},
		{"one is slow", "1:late", taking(3*time.Second, 1, 1, 200)},
		{"one hangs", "1:late", taking(5*time.Second, 1, 1, 0)},
		{"one is slow, and all fail a twenty-fifth", "1:late", func(r *traced, dice float64) {
			taking(3*time.Second, 1, 1, 200)(r, dice)
			failing(0.04, all)(r, dice)
		}},
		{"one has rare errors", "", failing(0.002, 1)},
		{"all fail a fiftieth", "", failing(0.02, all)},
		{"all fail a tenth", "", failing(0.1, all)},
		{"all have reports", "", taking(8*time.Second, 0.05, all, 200)},
		{"all are long", "", taking(55*time.Second, 1, all, 200)},
	}
}

// generate returns requests that arrive at random and go to the instances in turn.
func (tr trouble) generate(random *rand.Rand, instances int) (all []traced) {
	perSecond := float64(instances) * (5 + 10*random.Float64())
	for at := time.Duration(0); at < traceLength; at += time.Duration(random.ExpFloat64() / perSecond * float64(time.Second)) {
		r := traced{at: at, instance: 1 + len(all)%instances}
		r.Status, r.Client = 200, uint32(1+len(all))
		r.Took = 50*time.Millisecond + time.Duration(random.ExpFloat64()*float64(50*time.Millisecond))
		if at >= troubleFrom {
			tr.change(&r, random.Float64())
		}
		all = append(all, r)
	}
	return all
}

// judged returns the instances that the daemon avoids in a trace, and that then fail a test. Only those are reported.
func judged(trace []traced, instances int) string {
	var site lbconfig.Site
	for n := range instances {
		site.Servers = append(site.Servers, lbconfig.Server{Instance: fmt.Sprint(n + 1)})
	}
	var j judge
	avoided := map[string]bool{}
	for now := time.Second; now < traceLength; now += time.Second {
		seen := make([]observation, instances)
		for _, r := range trace {
			if end := r.at + r.Took; end > now-time.Second && end <= now {
				seen[r.instance-1].counts.Add(r.Attempt)
			} else if r.at <= now && end > now {
				seen[r.instance-1].inFlight++
			}
		}
		byServer := map[server]observation{}
		for n, s := range site.Servers {
			seen[n].id = s.Instance
			byServer[serverOf(s)] = seen[n]
		}
		j.observe(time.Unix(0, 0).Add(now), site, byServer)
		for id, evidence := range j.avoided() {
			if evidence.Lasted > 0 && evidence.Symptom == state.SymptomErrors {
				avoided[id+":fails"] = true
			} else if evidence.Lasted > 0 {
				avoided[id+":late"] = true
			}
		}
	}
	return strings.Join(slices.Sorted(maps.Keys(avoided)), " ")
}

// TestRulesAgree plays the same traces through the daemon's rules and through the Lua that nginx runs.
func TestRulesAgree(t *testing.T) {
	testenv.CI(t)
	type played struct {
		trouble
		instances int
		daemon    string
	}
	var all []played
	var input bytes.Buffer
	random := rand.New(rand.NewPCG(1, 2))
	for _, tr := range troubles() {
		for _, instances := range []int{2, 2, 3, 3, 6, 6} {
			trace := tr.generate(random, instances)
			all = append(all, played{tr, instances, judged(trace, instances)})
			fmt.Fprintln(&input, "trace", instances)
			for _, r := range trace {
				fmt.Fprintf(&input, "%f %d %f %d\n", r.at.Seconds(), r.instance, r.Took.Seconds(), r.Status)
			}
			fmt.Fprintln(&input, "end")
		}
	}
	replay := exec.CommandContext(t.Context(), testenv.Tool(t, "luajit"), "replay.lua")
	replay.Dir = "../../../lbconfig/testdata/sim"
	replay.Stdin = &input
	out, err := replay.CombinedOutput()
	lines := strings.Split(strings.TrimSuffix(string(out), "\n"), "\n")
	if err != nil || len(lines) != len(all) {
		t.Fatalf("%v: %s", err, out)
	}
	for n, p := range all {
		if p.daemon != p.avoided || lines[n] != p.avoided {
			t.Errorf("%s of %d instances: the daemon avoids %q and nginx %q, want %q", p.name, p.instances, p.daemon, lines[n], p.avoided)
		}
	}
}

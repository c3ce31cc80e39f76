package avoid

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// request is one of the 30 requests in each second of a model.
type request struct {
	second, n int
	// first is set if the first of the three instances gets the request.
	first bool
	dice  float64
}

// play routes a minute of requests by weight. It returns the number of requests to the first instance in
// each second, the number of seconds in which any instance was avoided, and the last evidence.
func play(in lbconfig.Ingress, respond func(request, *accesslog.Attempt)) (toFirst []int, seconds int, last state.Avoidance) {
	site := lbconfig.Site{Ingress: in}
	for n := range 3 {
		site.Servers = append(site.Servers, lbconfig.Server{Instance: fmt.Sprint(n)})
	}
	j, dice := &judge{}, rand.New(rand.NewPCG(1, 2))
	for second := range 60 {
		seen := map[server]observation{}
		for _, s := range site.Servers {
			seen[serverOf(s)] = observation{id: s.Instance}
		}
		var lots []server
		for _, s := range j.adjust(site).Servers {
			for range max(1, s.Weight) {
				lots = append(lots, serverOf(s))
			}
		}
		for n := range 30 {
			to := lots[(30*second+n)*7919%len(lots)]
			a := accesslog.Attempt{Status: 200, Took: 100 * time.Millisecond, Client: uint32(1 + n)}
			if second >= 5 {
				respond(request{second, n, to.name == "0", dice.Float64()}, &a)
			}
			o := seen[to]
			o.counts.Add(a)
			seen[to] = o
		}
		j.observe(time.Unix(int64(second), 0), site, seen)
		toFirst = append(toFirst, int(seen[server{name: "0"}].counts.Sent()))
		seconds += min(1, len(j.avoided()))
	}
	return toFirst, seconds, j.avoided()["0"]
}

func TestSickInstanceGetsOnlyTests(t *testing.T) {
	for symptom, sick := range map[state.Symptom]accesslog.Attempt{
		state.SymptomErrors: {Status: 500},
		state.SymptomHangs:  {Took: 5 * time.Second},
		state.SymptomSlow:   {Status: 200, Took: 3 * time.Second},
	} {
		toFirst, _, last := play(lbconfig.Ingress{}, func(r request, a *accesslog.Attempt) {
			if r.first {
				*a = sick
			}
		})
		if last.Symptom != symptom || last.Hurt > 25 || last.Lasted < 45*time.Second {
			t.Errorf("%s: the evidence is %+v after %v", symptom, last, toFirst)
		}
	}
}

func TestRecoveredInstanceReturns(t *testing.T) {
	for _, in := range []lbconfig.Ingress{{}, {StickyCookie: "sid"}} {
		toFirst, _, last := play(in, func(r request, a *accesslog.Attempt) {
			if r.first && r.second < 20 {
				a.Status = 500
			}
		})
		if toFirst[10] > 1 || toFirst[35] != 10 || last.Symptom != "" {
			t.Errorf("sticky %q: the evidence is %+v after %v", in.StickyCookie, last, toFirst)
		}
	}
}

func TestSharedTroubleTakesNoInstanceOut(t *testing.T) {
	for name, tc := range map[string]struct {
		in    lbconfig.Ingress
		fails func(request) bool
	}{
		"outage":        {fails: func(r request) bool { return r.second < 30 }},
		"broken page":   {fails: func(r request) bool { return r.dice < 0.2 }},
		"sticky client": {lbconfig.Ingress{StickyCookie: "sid"}, func(r request) bool { return r.first }},
	} {
		_, seconds, _ := play(tc.in, func(r request, a *accesslog.Attempt) {
			if tc.fails(r) {
				*a = accesslog.Attempt{Status: 500, Client: 99}
			}
		})
		if seconds > 0 {
			t.Errorf("%s: an instance was avoided for %d s", name, seconds)
		}
	}
}

func TestOverloadedSiblingsGetHelp(t *testing.T) {
	toFirst, _, last := play(lbconfig.Ingress{}, func(r request, a *accesslog.Attempt) {
		if r.first {
			a.Status = 500
		} else if r.second >= 10 && r.second < 13 {
			a.Took = 2 * time.Second
		}
	})
	if toFirst[9] > 1 || toFirst[12] != 10 || toFirst[30] > 1 || last.Lasted < 45*time.Second {
		t.Errorf("the evidence is %+v after %v", last, toFirst)
	}
}

// The balancer prefers its own zone whatever the weights are.
func TestAvoidedServerIsNotNear(t *testing.T) {
	j := judge{records: map[server]*record{{name: "sick"}: {suspicion: suspicion{out: true}}}}
	site := j.adjust(lbconfig.Site{Servers: []lbconfig.Server{{Instance: "sick", Near: true}, {Instance: "far"}}})
	for _, s := range site.Servers {
		if s.Near {
			t.Errorf("%s is preferred", s.Instance)
		}
	}
}

func TestStrayErrorProlongsNoAvoidance(t *testing.T) {
	site := lbconfig.Site{Servers: []lbconfig.Server{{Instance: "a"}, {Instance: "b"}}}
	var j judge
	for n, c := range []accesslog.Counts{{Requests: 4, Errors: 4}, {Requests: 10}, {Requests: 1, Errors: 1}} {
		j.observe(time.Unix(int64(30*n), 0), site, map[server]observation{
			{name: "a"}: {id: "a", counts: c},
			{name: "b"}: {id: "b", counts: accesslog.Counts{Requests: 10}},
		})
	}
	if got := j.avoided()["a"]; got.Lasted > 0 {
		t.Errorf("the evidence is %+v", got)
	}
}

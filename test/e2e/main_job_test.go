package e2e_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// The tests in the main_job files prove each part of the main job once, for make test. They
// need only Docker, nginx and PostgreSQL, and their instances use at most a fifth of a core.

// steady is a load that costs almost no CPU if it is passed to lightLoad.
func steady() demo.LoadOptions {
	return demo.LoadOptions{Open: true, Rate: 40, Fresh: 0.5, Methods: []demo.Method{{Name: "GET", Weight: 3}, {Name: "POST", Weight: 1}}}
}

// thresholds returns the keys of a service that scales from one to two small instances.
func thresholds(above, below string) string {
	return `    deploy: {replicas: 1, resources: {limits: {cpus: "0.2", memory: 64M}}}
    x-autoscale:
      min: 1
      max: 2
      cpu: {scale_out_above: ` + above + `, scale_in_below: ` + below + `}
      sample_every: 250ms
      warm_up: 1s
      scale_out: {window: 2s}
      scale_in: {window: 1s, stabilization: 1s, cooldown: 1s}`
}

func TestMainJobScalesOutAndIn(t *testing.T) {
	testenv.MainJob(t)
	s := start(t, thresholds("60%", "30%"))
	s.ready(1)
	_, end := s.lightLoad(steady())
	// These requests take 75% of one instance.
	heavy, endHeavy := s.load(demo.LoadOptions{Open: true, Rate: 30, Fresh: 0.5})
	s.event(state.EventScaledOut, "backend scales from 1 to 2")
	s.eventually("wait for responses from both instances", func() string {
		if got := heavy.Snapshot().Instances; len(got) < 2 {
			return fmt.Sprintf("%+v have responded", got)
		}
		return ""
	})
	lossless(t, endHeavy())
	s.event(state.EventScaledIn, "backend scales from 2 to 1")
	s.ready(1)
	lossless(t, end())
}

func TestMainJobAppliesAnEditedThreshold(t *testing.T) {
	testenv.MainJob(t)
	s := start(t, thresholds("95%", "2%"))
	first := s.ready(1)[0]
	// These requests take 20% of one instance, which is between the two upper thresholds.
	_, end := s.loadPath("/?ms=1", steady())
	s.eventually("wait for the usage to be within the first thresholds", func() string {
		why, err := s.Client.Decision(s.ctx, s.name)
		if err != nil {
			return err.Error()
		}
		if d := why.Latest; d == nil || d.To != 1 || d.Measures[autoscale.CPU].Out < 0.15 {
			return why.Sentence
		}
		return ""
	})
	s.write(built.image, thresholds("10%", "2%"))
	s.event(state.EventScaledOut, "threshold of 10%")
	if now := s.ready(2); now[0].ID != first.ID && now[1].ID != first.ID {
		t.Errorf("the edit replaced %s", first.ID)
	}
	lossless(t, end())
}

func TestMainJobDeploysAndRollsBack(t *testing.T) {
	testenv.MainJob(t)
	const keys = "    deploy: {replicas: 2, update_config: {monitor: 1s}}"
	s := start(t, keys)
	s.ready(2)
	_, end := s.lightLoad(steady())
	s.deploys(s.file(built.image, `WORK_MS: "6"`, keys), 0, "revision 2 is healthy")
	s.serves(2, "WORK_MS=6")
	// This release exits immediately.
	s.deploys(s.file(built.image, `WORK_MS: "many"`, keys), 1, "revision 3 failed and was rolled back")
	s.serves(2, "WORK_MS=6")
	lossless(t, end())
}

func TestMainJobServesACertificateFromPebble(t *testing.T) {
	testenv.MainJob(t)
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	ca := certstest.StartInMainJob(t, certstest.Options{HTTPPort: int(netip.MustParseAddrPort(s.Public).Port())})
	s.secure(image, ca, "www.example.com")
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	trust := ca.Trust()
	s.eventually("wait for a response with a certificate from the CA", func() string {
		if _, _, err := s.get("www.example.com", trust); err != nil {
			return err.Error()
		}
		return ""
	})
}

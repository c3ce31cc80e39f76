package sim

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
)

// Certificates are modeled at the level of the state: the real planner decides what to order,
// and a modeled CA issues certificates that last minutes.
const (
	issuedLifetime   = 9 * time.Minute
	importedLifetime = 3 * time.Minute
)

func certFeatures() []feature {
	mode := func(g *generator) composeKeys {
		return composeKeys{
			"x-supervisor.tls.ca": "https://127.0.0.1:1/directory", "x-supervisor.tls.email": "ops@web.test",
			"services.web.x-ingress.tls": g.pick("auto", "auto", "manual"),
		}
	}
	return []feature{{
		name: "certificates", chance: 0.08, edit: mode, attach: attachCA,
		draw: func(g *generator) { g.project = g.project.with(mode(g)) },
		step: func(g *generator) step {
			return step{action: g.pick("import-certificate", "import-certificate", "renew-certificate", "fail-order"), service: "web"}
		},
	}}
}

// modeledCA issues certificates, and checks that the ones under tls: auto are valid.
type modeledCA struct {
	*world
	serial atomic.Int64
	// failNext makes the next order fail.
	failNext atomic.Bool
	// invalid maps a name to the time since which it has had no valid certificate.
	invalid map[string]time.Time
}

func attachCA(w *world) hooks {
	ca := &modeledCA{world: w, invalid: map[string]time.Time{}}
	return hooks{
		actions: map[string]func(step){
			"import-certificate": func(st step) { w.command(ca.issue(st.service+".test", "", importedLifetime)) },
			"renew-certificate":  func(st step) { w.command(state.DemandCertificate{Name: st.service + ".test"}) },
			"fail-order": func(st step) {
				ca.failNext.Store(true)
				w.command(state.DemandCertificate{Name: st.service + ".test"})
			},
		},
		assembled: func(h *simHost, n *node.Node) []func(context.Context) error {
			return []func(context.Context) error{func(ctx context.Context) error {
				return n.Log.WhileLeader(ctx, func(ctx context.Context) error { return ca.order(ctx, h, n) })
			}}
		},
		unsettled: ca.check,
	}
}

// issue returns the command that stores a new certificate. An imported one has no CA.
func (ca *modeledCA) issue(name, from string, lifetime time.Duration) state.Command {
	now := time.Now()
	cert := state.Certificate{
		Name: name, Names: []string{name}, Chain: "chain", Key: state.Sealed{Key: "key"}, CA: from,
		Fingerprint: fmt.Sprint(ca.serial.Add(1)), NotBefore: now, NotAfter: now.Add(lifetime),
	}
	if from != "" {
		cert.RenewAt = now.Add(lifetime * 2 / 3)
	}
	return state.KeepCertificate{Certificate: cert}
}

// order places the orders that are due, as the leader's certifier does.
func (ca *modeledCA) order(ctx context.Context, h *simHost, n *node.Node) error {
	for ctxtime.Sleep(ctx, 2*time.Second) == nil {
		c, _ := n.Cluster.Current()
		due, _ := plan.Certificates(c, n.Cluster.Now())
		for _, o := range due {
			result := ca.issue(o.Name, c.Spec.TLS.CA, issuedLifetime)
			if ca.failNext.Swap(false) {
				result = state.FailCertOrder{Name: o.Name, Host: h.name, Error: "injected"}
			}
			err := n.Cluster.Propose(ctx, state.BeginCertOrder{Name: o.Name, Host: h.name}, result)
			if err != nil && !errors.Is(err, context.Canceled) {
				ca.tracef("the order of %s fails: %v", o.Name, err)
			}
		}
	}
	return ctx.Err()
}

// check keeps a run going until every name under tls: auto has a certificate from the CA, and
// fails it if a name stays without a valid one for longer than two failed orders explain.
func (ca *modeledCA) check(c state.Cluster) (unsettled string) {
	const limit = 8 * time.Minute
	was := ca.invalid
	ca.locked(func() {
		if ca.skewed.Load() || time.Since(ca.idleUntil) < 2*time.Second {
			was = nil
		}
	})
	ca.invalid = map[string]time.Time{}
	for h := range c.Spec.SecureHosts() {
		cert, _ := c.Certificates.Get(h.Name)
		valid := time.Now().Before(cert.NotAfter)
		if !h.Ordered() || (valid && cert.CA != "") {
			continue
		}
		if !valid {
			if ca.invalid[h.Name] = was[h.Name]; was[h.Name].IsZero() {
				ca.invalid[h.Name] = time.Now()
			}
			if time.Since(ca.invalid[h.Name]) > limit {
				ca.fail("certificate-renewed", "%s has had no valid certificate for %s; its last is from the CA %q", h.Name, limit, cert.CA)
				continue
			}
		}
		unsettled = h.Name + " has no certificate from the CA"
	}
	return unsettled
}

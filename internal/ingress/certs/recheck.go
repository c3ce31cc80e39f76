package certs

import (
	"context"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

const (
	// recheckInterval is the interval between checks of a name whose order has failed.
	recheckInterval = 15 * time.Second
	// propagation is how long the check must have passed. The CA may ask a name server that lags, and another
	// failure lengthens the backoff.
	propagation = time.Minute
	// earlyOrderInterval is the least time between a name's early orders. With the backoff, it keeps a name whose
	// check flaps within Let's Encrypt's five failed validations per hour.
	earlyOrderInterval = time.Hour
)

// nameChecker checks that a name leads to a cluster.
type nameChecker interface {
	// Check returns the reason that it does not, or "".
	Check(ctx context.Context, cluster string, site lbconfig.Ingress, name string) string
}

// recheck ends the backoff of a name once it starts to lead to the cluster. A name that has done so all along has
// another fault, and keeps its backoff.
type recheck struct {
	cluster Cluster
	network nameChecker
	// misdirected holds the time of each name's last failed check, and demanded that of its last early order.
	misdirected, demanded map[string]time.Time
}

// leadRechecks checks the names whose orders have failed until ctx is canceled.
func (k *Certifier) leadRechecks(ctx context.Context) error {
	r := recheck{cluster: k.cluster, network: publicNetwork(), demanded: map[string]time.Time{}}
	for {
		if err := ctxtime.Sleep(ctx, recheckInterval); err != nil {
			return err
		}
		if err := r.once(ctx); err != nil && ctx.Err() == nil {
			k.log.WarnContext(ctx, "cannot order a certificate early", "err", err)
		}
	}
}

func (r *recheck) once(ctx context.Context) error {
	c, _ := r.cluster.Current()
	misdirected := map[string]time.Time{}
	// A side project must not choose the addresses to which the leader connects.
	for h := range c.Main().Spec.SecureHosts() {
		order, _ := c.CertOrders.Get(h.Name)
		if !h.Ordered() || order.Failures == 0 || order.Limited || order.Challenge != (state.TLS{}).Challenge() {
			continue
		}
		if r.network.Check(ctx, c.ID, lbconfig.Ingress{Hosts: []string{h.Name}}, h.Name) != "" {
			misdirected[h.Name] = r.cluster.Now()
			continue
		}
		now := r.cluster.Now()
		failed, hasFailed := r.misdirected[h.Name]
		if hasFailed && now.Sub(failed) < propagation {
			misdirected[h.Name] = failed
			continue
		}
		// The check took time, in which a regular order may have started or succeeded.
		latest, _ := r.cluster.Current()
		order, _ = latest.CertOrders.Get(h.Name)
		isWaiting := order.Failures > 0 && !order.Ended.IsZero() && now.Before(order.Next)
		if !hasFailed || !isWaiting || now.Sub(r.demanded[h.Name]) < earlyOrderInterval {
			continue
		}
		if err := r.demand(ctx, h.Name); err != nil {
			return err
		}
		r.demanded[h.Name] = now
	}
	r.misdirected = misdirected
	return nil
}

func (r *recheck) demand(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, recheckInterval)
	defer cancel()
	if err := r.cluster.Propose(ctx, state.DemandCertificate{Name: name}); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

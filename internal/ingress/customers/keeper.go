package customers

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/domains"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
	"github.com/supervisord/supervisord/lbconfig"
)

// This file follows the application's list of domains on the leader, checks where the names lead, and
// orders their certificates. It has its own workers, so that the compose file's orders never wait for it.

// KeeperCluster provides this host's view of the cluster.
type KeeperCluster interface {
	follow.Writable
	follow.Timed
}

// Network reaches the application and the customers' names.
type Network interface {
	// Read returns the list of the instance at an address.
	Read(ctx context.Context, address string, site lbconfig.Ingress) (string, error)
	// Check returns why a name does not lead to the cluster, or "".
	Check(ctx context.Context, cluster string, site lbconfig.Ingress, name string) string
}

// CA obtains certificates.
type CA interface {
	// Order makes one attempt and commits its result. It returns false if it could not do so.
	Order(ctx context.Context, t state.TLS, d state.Domain) bool
	// Renewal returns the time at which the CA wants a certificate renewed.
	Renewal(ctx context.Context, t state.TLS, cert state.Certificate) (time.Time, error)
}

// Keeper does the leader's work for the domains.
type Keeper struct {
	Cluster KeeperCluster
	Network Network
	CA      CA
	Log     *slog.Logger
}

const (
	// listEvery is the pause between two readings of the list.
	listEvery = 5 * time.Second
	// maxReads is the number of instances that one reading tries.
	maxReads      = 3
	commitTimeout = 10 * time.Second
)

// Lead runs until ctx is canceled, which happens when leadership is lost.
func (k Keeper) Lead(ctx context.Context) error {
	// Most clusters never have domains.
	for c, changed := k.Cluster.Current(); c.Domains.Len() == 0 && c.DomainList.Error == ""; c, changed = k.Cluster.Current() {
		if _, exists := domains.Site(c); exists {
			break
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
	var loops sync.WaitGroup
	defer loops.Wait()
	listed := make(chan struct{}, 1)
	loops.Go(func() { newDispatcher(k).run(ctx, listed) })
	loops.Go(func() { k.followRenewals(ctx) })
	for {
		if k.followList(ctx) {
			select {
			case listed <- struct{}{}:
			default:
			}
		}
		if err := ctxtime.Sleep(ctx, listEvery); err != nil {
			return err
		}
	}
}

// followList reads the list, and reports whether it has committed a difference.
func (k Keeper) followList(ctx context.Context) bool {
	c, _ := k.Cluster.Current()
	site, exists := domains.Site(c)
	if !exists {
		if e, due := domains.Removal(c); due {
			k.commit(ctx, state.Note{Event: e})
		}
		return k.commitList(ctx, c, domains.Retire(c, k.Cluster.Now()))
	}
	var body string
	var failure error
	reads := 0
	for i := range c.Replicas(site.Name) {
		if i.Phase != state.Ready || i.Address == "" || c.OnLostHost(i) {
			continue
		}
		text, err := k.Network.Read(ctx, i.Address, *site.Ingress)
		if reads++; err == nil {
			body = text
			failure = nil
			break
		}
		if failure = cmp.Or(failure, err); reads == maxReads {
			break
		}
	}
	if reads == 0 || ctx.Err() != nil {
		// A service that sleeps has no news, and a service that is down has its own problem.
		return false
	}
	c, _ = k.Cluster.Current()
	cmd := domains.Update(c, body, failure, k.Cluster.Now())
	if len(cmd.Skipped) > 0 && cmd.Error == "" {
		// A wrong path may respond with anything. The comparison with the state needs the redacted text.
		secrets := redact.OfProject(c, "")
		for n, s := range cmd.Skipped {
			cmd.Skipped[n].Name = secrets.Text(s.Name)
		}
	}
	return k.commitList(ctx, c, cmd)
}

func (k Keeper) commitList(ctx context.Context, c state.Cluster, cmd state.ListDomains) bool {
	if !domains.Changes(c, cmd) || !k.commit(ctx, cmd) {
		return false
	}
	k.Log.InfoContext(ctx, "the list of domains has changed",
		"added", len(cmd.Add), "removed", len(cmd.Remove), "held", cmd.Held, "skipped", cmd.SkippedCount, "err", cmd.Error)
	return true
}

func (k Keeper) commit(ctx context.Context, cmd state.Command) bool {
	limited, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	err := k.Cluster.Propose(limited, cmd)
	if err != nil && ctx.Err() == nil {
		k.Log.WarnContext(ctx, "cannot record a change of the domains, retrying", "command", state.Kind(cmd), "err", err)
	}
	return err == nil
}

const (
	// renewalPause is the pause between queries for renewal times, and renewalRound is the pause after all certificates.
	renewalPause = 5 * time.Second
	renewalRound = 6 * time.Hour
)

// followRenewals brings renewals forward if the CA requests it, as it does before a revocation. Smaller
// differences are not worth a commit for each name.
func (k Keeper) followRenewals(ctx context.Context) {
	for pause := time.Hour; ctxtime.Sleep(ctx, pause) == nil; pause = renewalRound {
		began, _ := k.Cluster.Current()
		for name := range began.Domains.All() {
			c, _ := k.Cluster.Current()
			d, _ := c.Domains.Get(name)
			cert := d.Certificate
			t := c.Spec.TLS
			if !d.Served() || t == nil || t.CA != cert.CA || !k.Cluster.Now().Before(cert.RenewAt) {
				continue
			}
			if at, err := k.CA.Renewal(ctx, *t, cert); err != nil {
				k.Log.DebugContext(ctx, "the CA provides no renewal information", "name", name, "err", err)
			} else if cert.RenewAt.Sub(at) > cert.NotAfter.Sub(cert.NotBefore)/20 {
				k.commit(ctx, state.OrderDomain{Plan: &state.PlanRenewal{Name: name, Fingerprint: cert.Fingerprint, RenewAt: at}})
			}
			if ctxtime.Sleep(ctx, renewalPause) != nil {
				return
			}
		}
	}
}

package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
	"github.com/supervisord/supervisord/raftstore/pki"
)

// ErrLeft means that this host was removed from its cluster and its daemon has
// nothing left to do.
var ErrLeft = errors.New("this host has left the cluster")

// Cluster provides this host's view of the cluster.
type Cluster interface {
	follow.Writable
	follow.Timed
	// LeaderAddress returns "" if no leader is known.
	LeaderAddress() string
	// Settled reports whether the host has caught up with the Raft log since the daemon started.
	Settled() bool
}

// Peers calls other hosts by address.
type Peers interface {
	Propose(ctx context.Context, address string, proposal []byte) (exchange.Receipt, error)
	Standing(ctx context.Context, address string) (exchange.Standing, error)
	Enter(ctx context.Context, address string, e exchange.Entry) error
}

// Identity holds the certificate that this host presents to other hosts.
type Identity interface {
	Identity() pki.Identity
	SetIdentity(pki.Identity) error
}

// Options configures a Member.
type Options struct {
	StateDir string
	Record   Record
	// Self is this host's registration.
	Self     state.RegisterHost
	Cluster  Cluster
	Store    *raftstore.Store
	Peers    Peers
	Identity Identity
	Log      *slog.Logger
}

// Member keeps this host in the Raft configuration and its certificate valid
// until the host is removed.
type Member struct {
	Options
	removed atomic.Bool
}

// NewMember returns a Member. Call Run to start it.
func NewMember(o Options) *Member { return &Member{Options: o} }

const (
	retryDelay = time.Second
	// reenterAfter is the time without a known leader after which this host
	// tries to enter the cluster again.
	reenterAfter     = 10 * time.Second
	enterTimeout     = 5 * time.Second
	retireRetryDelay = 200 * time.Millisecond
	// retireSilence is longer than the time for which a host knows no leader during an election.
	retireSilence = 10 * time.Second
	// renewInterval is the interval between checks of the certificate's age,
	// and renewRetryDelay is the delay after a failure.
	renewInterval   = time.Hour
	renewRetryDelay = 10 * time.Second
)

// Run runs until ctx is canceled. If this host is removed first, Run returns
// ErrLeft.
func (m *Member) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return m.Enter(ctx) })
	g.Go(func() error { return m.open(ctx) })
	g.Go(func() error { return m.renew(ctx) })
	g.Go(func() error { return m.watchLeave(ctx) })
	g.Go(func() error { return m.watchRemoval(ctx) })
	g.Go(func() error { return m.Store.Autopilot(ctx, m.VoterPolicy()) })
	return g.Wait()
}

// Enter requests admission to the Raft cluster whenever this host appears not
// to be a member, until ctx is canceled. Run calls it.
func (m *Member) Enter(ctx context.Context) error {
	lonely := time.Now()
	failing := ""
	for {
		s := m.Store.Stats()
		if s.Leader != "" {
			lonely = time.Now()
		}
		if !m.Removed() && (!m.inRaftConfig() || time.Since(lonely) >= reenterAfter) {
			err := m.enterOnce(ctx)
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case err != nil && err.Error() != failing:
				failing = err.Error()
				m.Log.WarnContext(ctx, "cannot join the cluster, retrying", "err", err)
			case err == nil:
				failing = ""
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ctxtime.NextTick(retryDelay):
		}
	}
}

// inRaftConfig reports whether the local Raft configuration lists this host at its
// current address.
func (m *Member) inRaftConfig() bool {
	return slices.ContainsFunc(m.Store.Members(), func(k raftstore.Member) bool {
		return k.ID == m.Store.ID() && k.Address == m.Record.Advertise
	})
}

// enterOnce contacts each known host until the leader has admitted this host.
func (m *Member) enterOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, enterTimeout)
	defer cancel()
	data, err := state.Encode(state.Proposal{At: m.Cluster.Now(), Commands: []state.Command{m.Self}})
	if err != nil {
		return err
	}
	var errs []error
	asked := map[string]bool{m.Record.Advertise: true}
	for ask := m.contacts(); len(ask) > 0 && ctx.Err() == nil; ask = ask[1:] {
		address := ask[0]
		if asked[address] {
			continue
		}
		asked[address] = true
		receipt, err := m.Peers.Propose(ctx, address, data)
		if err == nil {
			err = receipt.Err()
		}
		if err == nil {
			err = m.Peers.Enter(ctx, address, exchange.Entry{Server: m.Self.Server, Address: m.Record.Advertise})
		}
		if err == nil {
			return nil
		}
		if e, ok := errors.AsType[*exchange.NotLeaderError](err); ok && e.Address != "" {
			ask = append(ask, e.Address)
		}
		errs = append(errs, err)
	}
	return errors.Join(append(errs, ctx.Err())...)
}

// contacts returns the addresses of hosts that may know the leader.
func (m *Member) contacts() []string {
	var all []string
	if a := m.Cluster.LeaderAddress(); a != "" {
		all = append(all, a)
	}
	c, _ := m.Cluster.Current()
	for h := range c.Hosts.Values() {
		if h.Peer != "" {
			all = append(all, h.Peer)
		}
	}
	// After a restart, the state is the last snapshot or empty until a leader
	// makes contact. The Raft configuration is available immediately.
	for _, k := range m.Store.Members() {
		all = append(all, k.Address)
	}
	return append(all, m.Record.Peers...)
}

// open commits the commands that init prepared and then removes them from the
// record, since the CA key is now in the state.
func (m *Member) open(ctx context.Context) error {
	for m.Record.Opening != nil {
		o := *m.Record.Opening
		err := m.Cluster.Propose(ctx, state.OpenCluster{Authority: state.Authority{Cert: o.Cert, Key: o.Key}}, o.Token)
		if err == nil || errors.Is(err, state.ErrRefused) {
			// A rejection means that they were committed before a restart.
			m.Record.Opening = nil
			if err := m.Record.Write(m.StateDir); err != nil {
				return err
			}
			break
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(retryDelay):
		}
	}
	return nil
}

// renew issues this host a new certificate before the current one expires or is
// revoked. The CA is in the state, so no other host is needed.
func (m *Member) renew(ctx context.Context) error {
	look := time.NewTicker(renewInterval)
	defer look.Stop()
	for {
		c, changed := m.Cluster.Current()
		if err := m.certify(ctx, c); err != nil && ctx.Err() == nil {
			m.Log.ErrorContext(ctx, "cannot renew this host's certificate, retrying", "err", err)
			changed = nil
			look.Reset(renewRetryDelay)
		} else {
			look.Reset(renewInterval)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-look.C:
		}
	}
}

// certify renews this host's certificate if that is due, and registers the
// active certificate with the cluster.
func (m *Member) certify(ctx context.Context, c state.Cluster) error {
	serial, expires, err := serialAndExpiry(m.Identity.Identity().Cert)
	if err != nil {
		return err
	}
	at, err := m.Identity.Identity().RenewAt()
	if err != nil || c.Authority == (state.Authority{}) {
		return err
	}
	if known, _ := c.HostCertificates.Get(serial); known.Replacing || !m.Cluster.Now().Before(at) {
		if err := m.replaceCertificate(ctx, c); err != nil {
			return err
		}
		if serial, expires, err = serialAndExpiry(m.Identity.Identity().Cert); err != nil {
			return err
		}
	}
	_, known := c.HostCertificates.Get(serial)
	if _, member := c.HostOfServer(m.Self.Server); known || !member {
		return nil
	}
	return m.Cluster.Propose(ctx, state.KeepHostCertificate{Serial: serial, Server: m.Self.Server, Expires: expires})
}

func (m *Member) replaceCertificate(ctx context.Context, c state.Cluster) error {
	now := m.Cluster.Now()
	key, request, err := pki.NewRequest()
	if err != nil {
		return err
	}
	authority := pki.Authority{Cert: []byte(c.Authority.Cert), Key: []byte(c.Authority.Key)}
	cert, err := authority.Issue(request, m.Self.Server, m.Self.Name, now)
	if err != nil {
		return err
	}
	identity := pki.Identity{CA: authority.Cert, Cert: cert, Key: key}
	if err := identity.Save(IdentityPath(m.StateDir)); err != nil {
		return err
	}
	m.Log.InfoContext(ctx, "this host has a new certificate")
	return m.Identity.SetIdentity(identity)
}

// watchLeave returns ErrLeft once the state shows that this host was removed
// and it has handed over leadership or failed to.
func (m *Member) watchLeave(ctx context.Context) error {
	for {
		c, changed := m.Cluster.Current()
		if _, denied := c.Denied.Get(m.Self.Server); denied {
			return errors.Join(ErrLeft, m.retire(ctx))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// retire waits until this host is out of the Raft configuration, because a
// voter that simply exited could break the quorum. It first hands over
// leadership, for which the only voter of a small cluster must wait for another
// voter.
func (m *Member) retire(ctx context.Context) error {
	const patience = 30 * time.Second
	var err error
	heard := time.Now()
	for begin := time.Now(); time.Since(begin) < patience; {
		if m.Store.Stats().Leader != "" {
			heard = time.Now()
		}
		if err = m.Store.HandOver(ctx); err == nil {
			// The removal entry may never reach the removed server, so treat
			// silence from the leader as removal too.
			if !m.inRaftConfig() || time.Since(heard) >= retireSilence {
				return nil
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(retireRetryDelay):
		}
	}
	return errors.Join(fmt.Errorf("the other hosts have not removed this host from the Raft cluster within %s; check their status", patience), err)
}

// HandOver transfers leadership, so that the other hosts need not wait for an
// election timeout.
func HandOver(ctx context.Context, s *raftstore.Store) error {
	const timeout = 2 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := s.HandOver(ctx); err != nil && !errors.Is(err, raftstore.ErrAlone) {
		return fmt.Errorf("transfer leadership: %w", err)
	}
	return nil
}

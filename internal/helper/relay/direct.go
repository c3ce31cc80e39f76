package relay

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/helper/socket"
	"github.com/supervisord/supervisord/internal/helper/vip"
)

// directPath makes the kernel forward a local proxy's connections to an instance on this host,
// which saves two context switches per query. The proxy's listeners stay open, and get the new
// connections whenever there is no such instance.
type directPath struct {
	log *slog.Logger

	mu sync.Mutex
	// target is the instance that forwarded connections lead to. Its Ports are empty while new
	// connections reach the listeners.
	target Instance
}

// apply follows a configuration. It fails only if connections may still lead to a replaced instance.
func (d *directPath) apply(ctx context.Context, c Config) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	var wanted Instance
	if c.Direct && len(c.Instances) == 1 && len(c.Endpoints) == 0 {
		wanted = c.Instances[0]
	}
	same := func(i Instance) bool { return i.ID == d.target.ID && i.IP == d.target.IP }
	if same(wanted) && slices.Equal(wanted.Ports, d.target.Ports) {
		return nil
	}
	if err := d.suspend(); err != nil {
		return err
	}
	if len(c.Instances)+len(c.Endpoints) > 0 && !slices.ContainsFunc(c.Instances, same) {
		if err := d.reset(ctx); err != nil {
			return err
		}
	}
	if len(wanted.Ports) == 0 {
		return nil
	}
	address, err := netip.ParseAddr(wanted.IP)
	if err == nil && !address.Is4() {
		err = errors.New("the instance has no IPv4 address")
	}
	if err == nil {
		// Without the module nf_conntrack_netlink, the connections could never be reset.
		_, err = vip.CountForwarded()
	}
	if err == nil {
		err = vip.Forward(address, wanted.Ports)
	}
	if err != nil {
		d.log.WarnContext(ctx, "the kernel cannot forward connections, so the proxy copies their data", "err", err)
		return nil
	}
	d.target = wanted
	return nil
}

// suspend sends new connections to the listeners.
func (d *directPath) suspend() error {
	if len(d.target.Ports) == 0 {
		return nil
	}
	d.target.Ports = nil
	return vip.Forward(netip.Addr{}, nil)
}

// reset closes both ends of all forwarded connections. A primary without a lease cannot close
// them, and a client that waits for a response sends nothing that could be rejected.
func (d *directPath) reset(ctx context.Context) error {
	if d.target.ID == "" {
		return nil
	}
	d.target = Instance{}
	legs, err := vip.DropForwarded()
	var resets errgroup.Group
	resets.SetLimit(512)
	for _, leg := range legs {
		resets.Go(func() error { return resetPeer(ctx, leg, resetWait) })
	}
	if err := resets.Wait(); err != nil {
		d.log.WarnContext(ctx, "cannot reset a forwarded connection", "err", err)
	}
	return err
}

// resetWait is short because the peer is on this host, so the kernel completes the exchange immediately.
const resetWait = 100 * time.Millisecond

// resetPeer sends a SYN on a connection that only the peer still has. The peer responds with its
// sequence number, and this kernel with a matching reset (RFC 9293, section 3.5.1).
func resetPeer(ctx context.Context, leg vip.Leg, wait time.Duration) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	// On a busy host, a Timeout could expire before the SYN is sent. After Control, cancellation cannot prevent the SYN.
	dialer := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(leg.Local), Control: func(network, address string, raw syscall.RawConn) error {
		time.AfterFunc(wait, cancel)
		return sharePort(network, address, raw)
	}}
	c, err := dialer.DialContext(ctx, "tcp", leg.Peer.String())
	if err == nil {
		return c.Close()
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.EHOSTUNREACH) {
		return nil
	}
	return err
}

// close resets the forwarded connections, which would otherwise vanish with the network namespace
// and leave their transactions open.
func (d *directPath) close(ctx context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return errors.Join(d.suspend(), d.reset(ctx))
}

// addTo adds the forwarded connections to a status.
func (d *directPath) addTo(ctx context.Context, s Status) Status {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.target.ID == "" {
		return s
	}
	if len(d.target.Ports) > 0 {
		s.Direct = d.target.ID
	}
	open, err := vip.CountForwarded()
	if err != nil {
		d.log.WarnContext(ctx, "cannot count the forwarded connections", "err", err)
	}
	s.Open += int64(open)
	return s
}

// hops returns the connections that the kernel forwards, and the connections that the proxy copies.
func (d *directPath) hops(s *stats) ([]socket.Hop, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.target.ID == "" {
		return s.forwarded(), nil
	}
	all, err := vip.Hops()
	return append(all, s.forwarded()...), err
}

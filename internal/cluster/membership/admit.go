package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
	"github.com/supervisord/supervisord/raftstore/pki"
)

// JoinHandler admits hosts that present a join token. It serves callers that
// have no certificate.
type JoinHandler struct {
	cluster Cluster
	// sealKey returns the sealing key with the given ID, or nil if this host
	// lacks it. The new host then requests it from the others.
	sealKey func(id string) []byte
	log     *slog.Logger
}

// NewJoinHandler returns a JoinHandler.
func NewJoinHandler(c Cluster, sealKey func(id string) []byte, log *slog.Logger) JoinHandler {
	return JoinHandler{c, sealKey, log}
}

// ServeHTTP implements http.Handler.
func (h JoinHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet && r.URL.Path == pathRemoved {
		h.serveRemoved(w, r)
		return
	}
	if r.Method != http.MethodPost || r.URL.Path != pathAdmit {
		http.NotFound(w, r)
		return
	}
	var body admitBody
	var a admitAnswer
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxAdmission)).Decode(&body)
	if err == nil {
		a, err = h.admit(r.Context(), body)
	}
	if err != nil {
		h.log.InfoContext(r.Context(), "rejected a join request", "from", r.RemoteAddr, "err", err)
		a = admitAnswer{Error: err.Error()}
	}
	if err := json.NewEncoder(w).Encode(a); err != nil {
		h.log.InfoContext(r.Context(), "cannot respond to a join request", "from", r.RemoteAddr, "err", err)
	}
}

var errInvalidToken = errors.New("the token is not valid: it has expired, was revoked, or belongs to another cluster")

func (h JoinHandler) admit(ctx context.Context, b admitBody) (admitAnswer, error) {
	token, err := pki.ParseToken(b.Token)
	if err != nil {
		return admitAnswer{}, errInvalidToken
	}
	if err := h.catchUp(ctx); err != nil {
		return admitAnswer{}, err
	}
	c, _ := h.cluster.Current()
	known, ok := c.Tokens.Get(token.ID)
	if !ok || !pki.HashMatches(known.Hash, token) {
		return admitAnswer{}, errInvalidToken
	}
	if b.Server == "" || b.Host == "" {
		return admitAnswer{}, errors.New("the request is missing a server ID or a host name")
	}
	if host, ok := c.HostOfServer(b.Server); ok {
		return admitAnswer{}, fmt.Errorf("server %s is already host %q and has a certificate", b.Server, host.Name)
	}
	authority := pki.Authority{Cert: []byte(c.Authority.Cert), Key: []byte(c.Authority.Key)}
	cert, err := authority.Issue(b.Request, b.Server, b.Host, h.cluster.Now())
	if err != nil {
		return admitAnswer{}, fmt.Errorf("certificate: %w", err)
	}
	admission := state.Admit{Token: token.ID, Server: b.Server, Host: b.Host}
	if admission.Serial, admission.Expires, err = serialAndExpiry(cert); err != nil {
		return admitAnswer{}, fmt.Errorf("certificate: %w", err)
	}
	// This host's state may be stale, so let the Raft log validate the token.
	// No certificate is handed out unless it is recorded in the log.
	if err := h.cluster.Propose(ctx, admission); err != nil {
		return admitAnswer{}, err
	}
	a := admitAnswer{Cluster: c.ID, CA: authority.Cert, Cert: cert}
	if c.SealKey != "" {
		a.Key = h.sealKey(c.SealKey)
	}
	for _, host := range c.PermanentHosts() {
		if host.Peer != "" {
			a.Peers = append(a.Peers, host.Peer)
		}
	}
	return a, nil
}

// catchUp waits until a daemon that has just started has the current state. Its state may
// otherwise be older than a valid token.
func (h JoinHandler) catchUp(ctx context.Context) error {
	const within, every = 10 * time.Second, 50 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for !h.cluster.Settled() {
		if ctxtime.Sleep(ctx, every) != nil {
			return errors.New("the daemon has just started and has not caught up with the cluster; retry, or join through another host")
		}
	}
	return nil
}

// serialAndExpiry returns the serial number and expiry of a certificate, which the
// cluster records.
func serialAndExpiry(cert []byte) (serial string, expires time.Time, err error) {
	i := pki.Identity{Cert: cert}
	if serial, err = i.Serial(); err != nil {
		return "", time.Time{}, err
	}
	expires, err = i.Expires()
	return serial, expires.UTC(), err
}

// ErrClosed means that no host can join the cluster, because init was never
// run.
var ErrClosed = errors.New("this cluster is not open to other hosts")

// NewToken creates a join token that is valid for the given number of hosts.
func NewToken(ctx context.Context, c Cluster, ttl time.Duration, hosts int) (pki.Token, time.Time, error) {
	now, _ := c.Current()
	if now.Authority == (state.Authority{}) {
		return pki.Token{}, time.Time{}, ErrClosed
	}
	print, err := pki.Fingerprint([]byte(now.Authority.Cert))
	if err != nil {
		return pki.Token{}, time.Time{}, err
	}
	token := pki.NewToken(print)
	expires := c.Now().Add(ttl).UTC()
	return token, expires, c.Propose(ctx, state.AddToken{ID: token.ID, Hash: token.Hash(), Expires: expires, Hosts: hosts})
}

// Servers changes the Raft membership.
type Servers interface {
	AddNonvoter(ctx context.Context, id, address string) error
}

// Entrance adds servers to the Raft cluster while this host is the leader.
type Entrance struct {
	Cluster interface {
		Current() (state.Cluster, <-chan struct{})
		Leading() bool
		// NotLeader returns an error with the leader's address.
		NotLeader() error
	}
	Servers Servers
}

// Enter adds a server to the Raft cluster or updates its address. Only a host
// registered in the state can enter, so a removed host cannot add itself back.
func (n Entrance) Enter(ctx context.Context, e exchange.Entry) error {
	if !n.Cluster.Leading() {
		return n.Cluster.NotLeader()
	}
	if c, _ := n.Cluster.Current(); !known(c, e.Server) {
		return fmt.Errorf("no host in the cluster has the server ID %s", e.Server)
	}
	err := n.Servers.AddNonvoter(ctx, e.Server, e.Address)
	if errors.Is(err, raftstore.ErrNotLeader) {
		return n.Cluster.NotLeader()
	}
	return err
}

func known(c state.Cluster, server string) bool {
	_, ok := c.HostOfServer(server)
	return ok
}

package membership

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/base/hostaddr"
	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
	"github.com/supervisord/supervisord/raftstore/pki"
	"github.com/supervisord/supervisord/raftstore/wire"
)

// PeerPort is the default port for Raft and for calls between hosts.
const PeerPort = 7946

// InitOptions describes the first host of a cluster. Host defaults to the host
// name, and the addresses default to the host's private address, or else its outbound address.
type InitOptions struct {
	StateDir string
	// Host is the host's name. Advertise is the "IP" or "IP:port" at which
	// other hosts reach it, and Address is the IP on which its instances are
	// published.
	Host, Advertise, Address string
	// TokenTTL is the lifetime of the first join token. TokenHosts is the
	// number of hosts that it admits; 0 means one.
	TokenTTL   time.Duration
	TokenHosts int
}

// Invitation holds everything that another host needs to join.
type Invitation struct {
	// Address is the "IP:port" of the host to contact.
	Address string
	Token   string
	Expires time.Time
}

// Errors of Init and Join.
var (
	// ErrMember means that this host already belongs to a joinable cluster.
	ErrMember = errors.New("this host is already in a cluster")
	// ErrOwnState means that this host has its own state, which joining would
	// discard.
	ErrOwnState = errors.New("this host has already run as a standalone cluster")
)

// Init makes this host the first host of a joinable cluster. It creates the
// cluster's CA and this host's certificate and writes them to the state
// directory. The state of an existing single-host cluster is preserved. The
// change takes effect when the daemon next starts.
func Init(ctx context.Context, o InitOptions) (Invitation, error) {
	m, id, err := newMember(o.StateDir, o.Host, o.Advertise, o.Address, func() (net.IP, error) { return defaultAddress(ctx) })
	if err != nil {
		return Invitation{}, err
	}
	now := time.Now()
	authority, err := pki.NewAuthority(m.Host, now)
	if err != nil {
		return Invitation{}, fmt.Errorf("CA: %w", err)
	}
	key, request, err := pki.NewRequest()
	if err != nil {
		return Invitation{}, fmt.Errorf("certificate: %w", err)
	}
	cert, err := authority.Issue(request, id, m.Host, now)
	if err != nil {
		return Invitation{}, fmt.Errorf("certificate: %w", err)
	}
	print, err := pki.Fingerprint(authority.Cert)
	if err != nil {
		return Invitation{}, err
	}
	token := pki.NewToken(print)
	m.Opening = &opening{
		Cert: string(authority.Cert), Key: string(authority.Key),
		Token: state.AddToken{ID: token.ID, Hash: token.Hash(), Expires: now.Add(o.TokenTTL).UTC(), Hosts: max(1, o.TokenHosts)},
	}
	if err := m.keep(o.StateDir, pki.Identity{CA: authority.Cert, Cert: cert, Key: key}); err != nil {
		return Invitation{}, err
	}
	return Invitation{Address: m.Advertise, Token: token.String(), Expires: m.Opening.Token.Expires}, nil
}

// newMember checks that this host can become a member and fills in defaults.
func newMember(stateDir, host, advertise, address string, own func() (net.IP, error)) (m Record, id string, err error) {
	if was, err := Read(stateDir); err != nil {
		return m, "", err
	} else if was != nil {
		return m, "", fmt.Errorf("%w, as %s at %s", ErrMember, was.Host, was.Advertise)
	}
	m = Record{Host: host, Address: address}
	if m.Host == "" {
		if m.Host, err = os.Hostname(); err != nil {
			return m, "", fmt.Errorf("get the hostname (or pass --host): %w", err)
		}
	}
	if m.Advertise, err = advertised(advertise, own); err != nil {
		return m, "", err
	}
	if m.Address == "" {
		m.Address, _, _ = net.SplitHostPort(m.Advertise)
	}
	if net.ParseIP(m.Address) == nil {
		return m, "", fmt.Errorf("--address: %q: expected an IP address of this host", m.Address)
	}
	id, err = raftstore.ServerID(stateDir)
	return m, id, err
}

// checkPrivate returns an error if this host's own address or the member's, which has a port, is public.
func checkPrivate(own, member string) error {
	memberHost, _, _ := net.SplitHostPort(member)
	for _, address := range []string{own, memberHost} {
		if ip, err := netip.ParseAddr(address); err == nil && hostaddr.IsPublic(ip) {
			return fmt.Errorf("%s is a public address, so requests between the hosts would cross the internet in plain text; "+
				"use a private network, or supervisord setup, which builds a tunnel; if you trust that network, add --advertise %s", ip, own)
		}
	}
	return nil
}

// advertised normalizes the operator's --advertise value to "IP:port".
func advertised(text string, own func() (net.IP, error)) (string, error) {
	host := text
	port := strconv.Itoa(PeerPort)
	if h, p, err := net.SplitHostPort(text); err == nil {
		host = h
		port = p
	}
	if host == "" {
		ip, err := own()
		if err != nil {
			return "", fmt.Errorf("find this host's address (or pass --advertise): %w", err)
		}
		host = ip.String()
	}
	ip := net.ParseIP(host)
	if n, err := strconv.ParseUint(port, 10, 16); ip == nil || ip.IsUnspecified() || err != nil || n == 0 {
		return "", fmt.Errorf("--advertise: %q: expected the IP or IP:port that other hosts use to reach this host", text)
	}
	return net.JoinHostPort(host, port), nil
}

// outgoing returns this host's outbound IP address. It sends no packets.
func outgoing(ctx context.Context) (net.IP, error) {
	// Any non-local address works. This one is reserved for documentation (RFC
	// 5737).
	return localIPFor(ctx, "192.0.2.1:9")
}

// localIPFor returns the local IP address that this host uses to reach address.
func localIPFor(ctx context.Context, address string) (net.IP, error) {
	var d net.Dialer
	c, err := d.DialContext(ctx, "udp", address)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	host, _, err := net.SplitHostPort(c.LocalAddr().String())
	if err != nil {
		return nil, err
	}
	return net.ParseIP(host), nil
}

// keep writes the identity and then the membership record, whose presence marks
// the setup as complete.
func (m Record) keep(stateDir string, identity pki.Identity) error {
	if err := identity.Save(IdentityPath(stateDir)); err != nil {
		return fmt.Errorf("certificate: %w", err)
	}
	return m.Write(stateDir)
}

// JoinOptions specifies the cluster to join and this host's name and addresses;
// see InitOptions.
type JoinOptions struct {
	StateDir                 string
	Host, Advertise, Address string
	// To is the "IP:port" of any host of the cluster.
	To    string
	Token string
}

// Joined is the result of Join.
type Joined struct {
	Cluster   string
	Host      string
	Advertise string
}

// pathAdmit needs no client certificate, because a joining host has none yet.
const pathAdmit = "/join/v1/admit"

type admitBody struct {
	Token     string `json:"token"`
	Server    string `json:"server"`
	Host      string `json:"host"`
	Advertise string `json:"advertise"`
	Request   []byte `json:"request"`
}

type admitAnswer struct {
	Error   string   `json:"error,omitempty"`
	Cluster string   `json:"cluster,omitempty"`
	CA      []byte   `json:"ca,omitempty"`
	Cert    []byte   `json:"cert,omitempty"`
	Peers   []string `json:"peers,omitempty"`
	// Key is the key that seals secrets in the state.
	Key []byte `json:"key,omitempty"`
}

// joinTimeout is the timeout for the entire admission.
const joinTimeout = 20 * time.Second

// Join uses a join token to obtain this host's certificate from a cluster, and
// writes it to the state directory. The daemon enters the cluster when it next
// starts.
func Join(ctx context.Context, o JoinOptions) (Joined, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	token, err := pki.ParseToken(o.Token)
	if err != nil {
		return Joined{}, fmt.Errorf("token: %w", err)
	}
	if _, _, err := net.SplitHostPort(o.To); err != nil {
		o.To = net.JoinHostPort(o.To, strconv.Itoa(PeerPort))
	}
	if has, err := raftstore.HasState(o.StateDir); err != nil {
		return Joined{}, err
	} else if has {
		if m, err := Read(o.StateDir); err == nil && m != nil {
			return Joined{}, fmt.Errorf("%w, as %s at %s", ErrMember, m.Host, m.Advertise)
		}
		return Joined{}, fmt.Errorf("%w; to discard that state, stop the daemon and move the contents of %s away", ErrOwnState, o.StateDir)
	}
	m, id, err := newMember(o.StateDir, o.Host, o.Advertise, o.Address, func() (net.IP, error) { return localIPFor(ctx, o.To) })
	if err != nil {
		return Joined{}, err
	}
	if o.Advertise == "" && o.Address == "" {
		if err := checkPrivate(m.Address, o.To); err != nil {
			return Joined{}, err
		}
	}
	key, request, err := pki.NewRequest()
	if err != nil {
		return Joined{}, fmt.Errorf("certificate: %w", err)
	}
	a, err := askAdmission(ctx, wire.AdmissionClient(token.Fingerprint), o.To,
		admitBody{Token: token.String(), Server: id, Host: m.Host, Advertise: m.Advertise, Request: request})
	if err != nil {
		return Joined{}, err
	}
	m.Cluster = a.Cluster
	m.Peers = a.Peers
	if !slices.Contains(m.Peers, o.To) {
		m.Peers = append([]string{o.To}, m.Peers...)
	}
	if len(a.Key) > 0 {
		if _, err := seal.New(o.StateDir).Add(a.Key); err != nil {
			return Joined{}, err
		}
	}
	if err := m.keep(o.StateDir, pki.Identity{CA: a.CA, Cert: a.Cert, Key: key}); err != nil {
		return Joined{}, err
	}
	return Joined{Cluster: m.Cluster, Host: m.Host, Advertise: m.Advertise}, nil
}

func askAdmission(ctx context.Context, c *http.Client, to string, body admitBody) (a admitAnswer, err error) {
	defer c.CloseIdleConnections()
	data, err := json.Marshal(body)
	if err != nil {
		return a, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+to+pathAdmit, bytes.NewReader(data))
	if err != nil {
		return a, fmt.Errorf("contact %s: %w", to, err)
	}
	response, err := c.Do(r)
	var unreached *net.OpError
	if errors.As(err, &unreached) && unreached.Op == "dial" {
		return a, fmt.Errorf("cannot reach %s: %w; check that its daemon is running and that its firewall allows TCP port %s", to, unreached, portOf(to))
	}
	if err != nil {
		return a, fmt.Errorf("contact %s: %w", to, err)
	}
	defer func() { err = errors.Join(err, response.Body.Close()) }()
	if err := json.NewDecoder(io.LimitReader(response.Body, maxAdmission)).Decode(&a); err != nil {
		return a, fmt.Errorf("read the response from %s: %w", to, err)
	}
	if a.Error != "" {
		return a, fmt.Errorf("%s rejected this host: %s", to, a.Error)
	}
	return a, nil
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address)
	return port
}

const maxAdmission = 64 << 10

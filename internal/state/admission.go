package state

import (
	"slices"
	"time"
)

// Authority is the PEM-encoded CA that issues the hosts' certificates. Its key
// is in the replicated state because any host may need to issue a certificate
// as the leader. The state is stored in a directory that only root can read.
type Authority struct {
	Cert string `json:"cert"`
	Key  string `json:"key"`
}

// String omits the key, to keep it out of logs.
func (a Authority) String() string {
	if a == (Authority{}) {
		return "no authority"
	}
	return "authority " + redacted
}

// GoString returns the same as String.
func (a Authority) GoString() string { return a.String() }

// Token lets hosts join until it expires or is revoked.
type Token struct {
	ID string `json:"id"`
	// Hash is the hash of the token's secret, which is shown once and never
	// stored.
	Hash    string    `json:"hash"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires"`
	// Hosts is the number of hosts that may join with the token, or 0 for
	// unlimited. Servers lists those that have joined.
	Hosts   int      `json:"hosts,omitempty"`
	Servers []string `json:"servers,omitempty"`
	// Machine is the only host name that the token admits, if it is set.
	Machine string `json:"machine,omitempty"`
}

// HostCertificate records a certificate that the cluster has issued to a
// server, identified by its serial number.
type HostCertificate struct {
	Serial string `json:"serial"`
	Server string `json:"server"`
	// Host is the name under which the server joined.
	Host string `json:"host"`
	// Token is the join token that the certificate was issued for. It is empty
	// for a renewed certificate.
	Token   string    `json:"token,omitempty"`
	Issued  time.Time `json:"issued"`
	Expires time.Time `json:"expires"`
	// Replacing means that the certificate will be revoked as soon as its host
	// has a new one.
	Replacing bool `json:"replacing,omitempty"`
	// Revoked is the time of revocation, or zero.
	Revoked time.Time `json:"revoked,omitzero"`
}

// IsRevoked reports whether the certificate has been revoked.
func (c HostCertificate) IsRevoked() bool { return !c.Revoked.IsZero() }

// Denial records a removed server.
type Denial struct {
	Server string    `json:"server"`
	Host   string    `json:"host"`
	At     time.Time `json:"at"`
	// Expires is when the last certificate of a pool machine expires, after which the denial is dropped.
	// It is zero for a permanent host, which outlives its removal and could renew its own certificate.
	Expires time.Time `json:"expires,omitzero"`
}

// maxTokens is the maximum number of valid tokens.
const maxTokens = 100

// OpenCluster sets the cluster's CA, so that other hosts can join. It is
// rejected if there already is one.
type OpenCluster struct {
	Authority Authority `json:"authority"`
}

// AddToken registers a join token and drops expired tokens.
type AddToken struct {
	ID      string    `json:"id"`
	Hash    string    `json:"hash"`
	Expires time.Time `json:"expires"`
	// Hosts is the number of hosts that may join with the token, or 0 for unlimited.
	Hosts int `json:"hosts,omitempty"`
}

// RevokeToken revokes a token before it expires.
type RevokeToken struct {
	ID string `json:"id"`
}

// Admit records that a host presented a token and was issued a certificate. It
// is rejected if the token is not valid or if the name or ID belongs to another
// server.
type Admit struct {
	Token  string `json:"token"`
	Server string `json:"server"`
	Host   string `json:"host"`
	// Serial and Expires are the certificate's serial number and expiry.
	Serial  string    `json:"serial,omitempty"`
	Expires time.Time `json:"expires,omitzero"`
}

// KeepHostCertificate records a certificate that a cluster host has renewed for
// itself.
type KeepHostCertificate struct {
	Serial  string    `json:"serial"`
	Server  string    `json:"server"`
	Expires time.Time `json:"expires"`
}

// RevokeHostCertificate revokes a certificate before it expires. A cluster host
// first gets a new certificate. A server that never became a host is excluded
// permanently.
type RevokeHostCertificate struct {
	Serial string `json:"serial"`
}

func (cmd OpenCluster) apply(ch *change) error {
	switch {
	case cmd.Authority.Cert == "" || cmd.Authority.Key == "":
		return refuse("a CA requires a certificate and a key")
	case ch.Authority != (Authority{}):
		return refuse("the cluster already has a CA")
	}
	ch.Authority = cmd.Authority
	ch.event(Event{Kind: EventClusterOpened})
	return nil
}

func (cmd AddToken) apply(ch *change) error {
	for t := range ch.Tokens.Values() {
		if !ch.now.Before(t.Expires) {
			ch.Tokens = ch.Tokens.Delete(t.ID)
		}
	}
	switch {
	case cmd.ID == "" || cmd.Hash == "":
		return refuse("a token requires an ID and a hash")
	case !ch.now.Before(cmd.Expires):
		return refuse("the token would have expired at %s", cmd.Expires.Format(time.RFC3339))
	case ch.Tokens.Len() >= maxTokens:
		return refuse("there are %d tokens; revoke some", maxTokens)
	}
	ch.Tokens = ch.Tokens.Put(cmd.ID, Token{ID: cmd.ID, Hash: cmd.Hash, Created: ch.now, Expires: cmd.Expires, Hosts: cmd.Hosts})
	ch.event(Event{Kind: EventTokenCreated, Object: cmd.ID, Duration: cmd.Expires.Sub(ch.now), Count: cmd.Hosts})
	return nil
}

func (cmd Admit) apply(ch *change) error {
	t, ok := ch.Tokens.Get(cmd.Token)
	if !ok || !ch.now.Before(t.Expires) {
		return refuse("token %s has expired or was revoked", cmd.Token)
	}
	if _, denied := ch.Denied.Get(cmd.Server); denied {
		return refuse("server %s was removed from the cluster", cmd.Server)
	}
	if h, known := ch.Hosts.Get(cmd.Host); known && h.Server != cmd.Server {
		return refuse("host %q already exists; choose another name (--host), or remove that host first", cmd.Host)
	}
	if err := ch.checkPoolAdmission(cmd, t); err != nil {
		return err
	}
	if cmd.Serial != "" {
		if err := (certificates{ch}).admit(cmd, t); err != nil {
			return err
		}
	}
	if m, ok := ch.Machines.Get(t.Machine); ok {
		m = ch.confirmMachine(m)
		m.Server = cmd.Server
		ch.Machines = ch.Machines.Put(m.Name, m)
	}
	ch.event(Event{Kind: EventHostAdmitted, Host: cmd.Host, Object: cmd.Token})
	return nil
}

// certificates modifies the records of the hosts' certificates.
type certificates struct{ *change }

// admit records a new server's certificate and counts the use of the token.
func (ch certificates) admit(cmd Admit, t Token) error {
	if h, ok := ch.HostOfServer(cmd.Server); ok {
		return refuse("server %s is already host %q and has a certificate", cmd.Server, h.Name)
	}
	// A server may retry, because the response to its first request may have
	// been lost.
	if !slices.Contains(t.Servers, cmd.Server) {
		if t.Hosts > 0 && len(t.Servers) >= t.Hosts {
			return refuse("token %s has already been used; create another with supervisord token create", t.ID)
		}
		t.Servers = append(slices.Clip(t.Servers), cmd.Server)
		ch.Tokens = ch.Tokens.Put(t.ID, t)
	}
	for c := range ch.HostCertificates.Values() {
		switch {
		case c.Server != cmd.Server || c.IsRevoked():
		case c.Token != t.ID:
			return refuse("server %s was admitted with another token", cmd.Server)
		default:
			ch.end(c)
		}
	}
	return ch.keep(HostCertificate{Serial: cmd.Serial, Server: cmd.Server, Host: cmd.Host, Token: t.ID, Issued: ch.now, Expires: cmd.Expires})
}

// keep adds a certificate and drops expired ones.
func (ch certificates) keep(c HostCertificate) error {
	if _, known := ch.HostCertificates.Get(c.Serial); known || c.Serial == "" {
		return refuse("certificate %q is already recorded or has no serial number", c.Serial)
	}
	for old := range ch.HostCertificates.Values() {
		if !ch.now.Before(old.Expires) {
			ch.HostCertificates = ch.HostCertificates.Delete(old.Serial)
		}
	}
	ch.HostCertificates = ch.HostCertificates.Put(c.Serial, c)
	return nil
}

// end marks a certificate as revoked.
func (ch certificates) end(c HostCertificate) {
	c.Replacing = false
	c.Revoked = ch.now
	ch.HostCertificates = ch.HostCertificates.Put(c.Serial, c)
}

// revoke revokes a certificate and records an event.
func (ch certificates) revoke(c HostCertificate) {
	ch.end(c)
	ch.event(Event{Kind: EventHostCertRevoked, Host: c.Host, Object: c.Serial})
}

func (cmd KeepHostCertificate) apply(ch *change) error {
	h, ok := ch.HostOfServer(cmd.Server)
	if !ok {
		return refuse("no host in the cluster has the server ID %s", cmd.Server)
	}
	certs := certificates{ch}
	if err := certs.keep(HostCertificate{Serial: cmd.Serial, Server: cmd.Server, Host: h.Name, Issued: ch.now, Expires: cmd.Expires}); err != nil {
		return err
	}
	for c := range ch.HostCertificates.Values() {
		if c.Server == cmd.Server && c.Replacing {
			certs.revoke(c)
		}
	}
	return nil
}

func (cmd RevokeHostCertificate) apply(ch *change) error {
	c, ok := ch.HostCertificates.Get(cmd.Serial)
	switch {
	case !ok:
		return refuse("certificate %q not found", cmd.Serial)
	case c.IsRevoked():
		return refuse("certificate %s is already revoked", cmd.Serial)
	}
	if _, member := ch.HostOfServer(c.Server); member {
		c.Replacing = true
		ch.HostCertificates = ch.HostCertificates.Put(c.Serial, c)
		return nil
	}
	certificates{ch}.revoke(c)
	ch.Denied = ch.Denied.Put(c.Server, Denial{Server: c.Server, Host: c.Host, At: ch.now})
	return nil
}

func (cmd RevokeToken) apply(ch *change) error {
	if _, ok := ch.Tokens.Get(cmd.ID); !ok {
		return refuse("token %q not found", cmd.ID)
	}
	ch.Tokens = ch.Tokens.Delete(cmd.ID)
	ch.event(Event{Kind: EventTokenRevoked, Object: cmd.ID})
	return nil
}

package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/supervisord/supervisord/raftstore/pki"
	"github.com/supervisord/supervisord/raftstore/wire"
)

// pathRemoved reports whether the server ID in the query was removed. It needs no
// client certificate, because the hosts reject that of a removed server during the
// handshake, without giving a reason.
const pathRemoved = "/join/v1/removed"

type removedResponse struct {
	Removed bool `json:"removed"`
}

// removalInterval is the time between queries while no leader is known.
const removalInterval = 5 * time.Second

func (h JoinHandler) serveRemoved(w http.ResponseWriter, r *http.Request) {
	c, _ := h.cluster.Current()
	_, removed := c.Denied.Get(r.URL.Query().Get("server"))
	if err := json.NewEncoder(w).Encode(removedResponse{removed}); err != nil {
		h.log.InfoContext(r.Context(), "cannot respond to a membership query", "from", r.RemoteAddr, "err", err)
	}
}

// Removed reports whether another host has confirmed that this host was removed
// from the cluster while it was unreachable.
func (m *Member) Removed() bool { return m.removed.Load() }

// watchRemoval queries the other hosts while no leader is known, until one of them
// confirms that this host was removed. The daemon keeps running after that, so that
// its status can explain why the host is alone.
func (m *Member) watchRemoval(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(removalInterval):
		}
		if m.Store.Stats().Leader != "" {
			m.removed.Store(false)
			continue
		}
		others := slices.DeleteFunc(m.contacts(), func(address string) bool { return address == m.Record.Advertise })
		removed, err := wasRemoved(ctx, m.Identity.Identity().CA, others, m.Self.Server)
		if err != nil {
			m.Log.DebugContext(ctx, "cannot check whether this host is still a member", "err", err)
		}
		if removed && !m.removed.Swap(true) {
			m.Log.ErrorContext(ctx, "this host was removed from the cluster; to join again, stop the daemon, move its state directory away and run supervisord join ADDRESS --token TOKEN")
		}
	}
}

// wasRemoved reports whether one of the hosts at addresses has a record of the
// server's removal. It trusts only hosts with a certificate from the given CA.
func wasRemoved(ctx context.Context, ca []byte, addresses []string, server string) (bool, error) {
	fingerprint, err := pki.Fingerprint(ca)
	if err != nil {
		return false, err
	}
	client := wire.AdmissionClient(fingerprint)
	var errs []error
	for _, address := range slices.Compact(slices.Sorted(slices.Values(addresses))) {
		removed, err := queryRemoved(ctx, client, address, server)
		if removed {
			return true, nil
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("query %s: %w", address, err))
		}
	}
	return false, errors.Join(errs...)
}

func queryRemoved(ctx context.Context, client *http.Client, address, server string) (removed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, enterTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+pathRemoved+"?server="+url.QueryEscape(server), nil)
	if err != nil {
		return false, err
	}
	response, err := client.Do(r)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, response.Body.Close()) }()
	if response.StatusCode != http.StatusOK {
		return false, errors.New(response.Status)
	}
	var body removedResponse
	err = json.NewDecoder(io.LimitReader(response.Body, maxAdmission)).Decode(&body)
	return body.Removed, err
}

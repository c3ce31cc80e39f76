package listen

import (
	"bytes"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/raftstore/pki"
	"github.com/supervisord/supervisord/supervisor/api"
)

func none() pki.Authority { return pki.Authority{} }

// Without an operator-supplied certificate, remote clients can verify the API
// with the CA file, and only with it.
func TestAPICertificateIsVerifiedWithCAFile(t *testing.T) {
	dir := t.TempDir()
	own := &Own{Dir: dir, Host: "Alpha", Authority: none, Now: time.Now}
	log := slog.New(slog.DiscardHandler)
	l, err := Open(Options{Socket: filepath.Join(dir, "s"), Address: "0.0.0.0:0", Challenge: "127.0.0.1:0", Own: own, Log: log})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- l.Serve(ctx, apitest.New().API()) }()
	defer func() {
		cancel()
		if err := wait.Receive(t, "Serve returns", served); err != nil {
			t.Error(err)
		}
		_ = l.Close()
	}()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	ask := func(url, ca string) error {
		c, err := api.NewClient(api.Target{URL: url + ":" + port, CA: ca})
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.Status(t.Context())
		return err
	}
	// The CA file is written before the socket is served, so it exists once the
	// socket responds.
	local, err := api.NewClient(api.Target{Socket: filepath.Join(dir, "s")})
	if err != nil {
		t.Fatal(err)
	}
	defer local.Close()
	if _, err := local.Status(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, url := range []string{"https://127.0.0.1", "https://localhost"} {
		if err := ask(url, own.CAFile()); err != nil {
			t.Errorf("%s: %v", url, err)
		}
	}
	if err := ask("https://127.0.0.1", ""); err == nil || !strings.Contains(err.Error(), "--ca") {
		t.Errorf("without the authority: %v", err)
	}
	if err := ask("http://127.0.0.1", ""); err == nil {
		t.Error("it answers without TLS")
	}
}

func TestTheCertificateOfTheAPIIsRenewedAndFollowsTheCluster(t *testing.T) {
	cluster, err := pki.NewAuthority("shop", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	dir, authority := t.TempDir(), none
	begin := func() *Own {
		return &Own{Dir: dir, Host: "a", Now: time.Now, Authority: func() pki.Authority { return authority() }}
	}
	own := begin()
	get := func() *tls.Certificate {
		t.Helper()
		c, err := own.get(nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := pki.ServerOf(c.Leaf); err == nil {
			t.Error("other hosts would take it for a server of the cluster")
		}
		return c
	}
	ca := func() []byte {
		t.Helper()
		text, err := os.ReadFile(own.CAFile())
		if err != nil || bytes.Contains(text, []byte("PRIVATE")) {
			t.Fatalf("%s, %v", text, err)
		}
		return text
	}
	first := get()
	if get() != first {
		t.Error("each connection gets a new certificate")
	}
	own.renewAt = time.Now()
	if get() == first {
		t.Error("it is not renewed")
	}
	alone := ca()
	own = begin()
	if get(); !bytes.Equal(ca(), alone) {
		t.Error("a restart has changed the authority")
	}
	authority = func() pki.Authority { return cluster }
	if get(); !bytes.Equal(ca(), cluster.Cert) {
		t.Error("it is not of the cluster's authority")
	}
}

func TestCAFileHasTheClustersCAWithoutAConnection(t *testing.T) {
	cluster, err := pki.NewAuthority("shop", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for _, restarted := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var loaded atomic.Bool
			changed := make(chan struct{})
			own := &Own{Dir: t.TempDir(), Host: "a", Now: time.Now, Member: true, Changed: func() <-chan struct{} { return changed }}
			own.Authority = func() pki.Authority {
				if loaded.Load() {
					return cluster
				}
				return none()
			}
			var want []byte
			if restarted {
				want = cluster.Cert
				if err := os.WriteFile(own.CAFile(), want, 0o644); err != nil {
					t.Fatal(err)
				}
			}
			expect := func(when string) {
				synctest.Wait()
				if got, err := os.ReadFile(own.CAFile()); !bytes.Equal(got, want) {
					t.Errorf("restarted=%t: %s, the file has another CA (%v):\n%s", restarted, when, err, got)
				}
			}
			if _, err := own.get(nil); err != nil {
				t.Fatal(err)
			}
			go own.follow(t.Context(), slog.New(slog.DiscardHandler))
			expect("before the state is loaded")
			loaded.Store(true)
			changed <- struct{}{}
			want = cluster.Cert
			expect("once the state is loaded")
		})
	}
}

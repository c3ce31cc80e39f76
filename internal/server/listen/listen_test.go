package listen

import (
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/raftstore/pki"
)

// The API's certificate is reloaded after an external renewal, and a partly
// written file is ignored.
func TestTheCertificateOfTheAPIIsReadAgain(t *testing.T) {
	dir := t.TempDir()
	f := &certificateFile{cert: filepath.Join(dir, "cert.pem"), key: filepath.Join(dir, "key.pem")}
	if _, err := f.get(nil); err == nil {
		t.Error("without a file there is a certificate")
	}
	at := time.Now().Add(-time.Hour)
	write := func(cert, key []byte) {
		t.Helper()
		at = at.Add(time.Minute)
		for path, data := range map[string][]byte{f.cert: cert, f.key: key} {
			if err := os.WriteFile(path, data, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Chtimes(path, at, at); err != nil {
				t.Fatal(err)
			}
		}
	}
	shown := func() string {
		t.Helper()
		c, err := f.get(&tls.ClientHelloInfo{})
		if err != nil {
			t.Fatal(err)
		}
		return pki.FingerprintOf(c.Certificate[0])
	}
	var last string
	for range 2 {
		a, err := pki.NewAuthority("test", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		// Editors on Windows add a byte order mark.
		write(append([]byte("\ufeff"), a.Cert...), append([]byte("\ufeff"), a.Key...))
		now := shown()
		if now == last {
			t.Error("the new certificate is not shown")
		}
		last = now
	}
	write([]byte("half"), nil)
	if shown() != last {
		t.Error("a damaged file has replaced the certificate")
	}
}

func TestChallengePortLimitsConnections(t *testing.T) {
	l, err := Open(Options{Socket: filepath.Join(t.TempDir(), "s"), Challenge: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	accepted := make(chan net.Conn, maxChallengeConns+1)
	go func() {
		for c, err := l.Challenge.Accept(); err == nil; c, err = l.Challenge.Accept() {
			accepted <- c
		}
	}()
	var first net.Conn
	for n := range maxChallengeConns + 1 {
		c, err := net.Dial("tcp", l.Challenge.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if n < maxChallengeConns {
			first = wait.Receive(t, "a connection is accepted", accepted)
			defer first.Close()
		}
	}
	select {
	case <-accepted:
		t.Fatalf("more than %d connections were accepted", maxChallengeConns)
	case <-time.After(100 * time.Millisecond):
	}
	first.Close()
	wait.Receive(t, "a connection is accepted", accepted).Close() // The waiting connection gets the free slot.
}

package ui_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/testkit/browsertest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// startNginxProxy starts an nginx that proxies /ops/ to address over TLS, with no
// special settings. Its read timeout is shortened from one minute to keep the
// test fast.
func startNginxProxy(t *testing.T, address string) (url string) {
	t.Helper()
	testenv.CI(t)
	binary := testenv.Tool(t, "nginx")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	listen := l.Addr().String()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	certify(t, dir)
	conf := strings.NewReplacer("DIR", dir, "LISTEN", listen, "ADDRESS", address).Replace(`daemon off;
user root;
pid DIR/pid;
error_log DIR/error.log;
events {}
http {
  access_log off;
  client_body_temp_path DIR/body;
  proxy_temp_path DIR/proxy;
  fastcgi_temp_path DIR/fastcgi;
  uwsgi_temp_path DIR/uwsgi;
  scgi_temp_path DIR/scgi;
  server {
    listen LISTEN ssl;
    ssl_certificate DIR/cert.pem;
    ssl_certificate_key DIR/key.pem;
    location /ops/ { proxy_pass ADDRESS/; proxy_read_timeout 10s; }
  }
}
`)
	if err := os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	nginx := exec.Command(binary, "-p", dir, "-e", filepath.Join(dir, "error.log"), "-c", filepath.Join(dir, "nginx.conf"))
	nginx.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	if err := nginx.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = nginx.Process.Signal(syscall.SIGTERM)
		_ = nginx.Wait()
	})
	wait.Until(t, "nginx listens", func(context.Context) error {
		c, err := net.Dial("tcp", listen)
		if err != nil {
			text, _ := os.ReadFile(filepath.Join(dir, "error.log"))
			return fmt.Errorf("%w: %s", err, text)
		}
		return c.Close()
	})
	return "https://" + listen + "/ops/"
}

// certify writes a key and a self-signed certificate.
func certify(t *testing.T, dir string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	template := x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	cert, err := x509.CreateCertificate(rand.Reader, &template, &template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	for name, block := range map[string]pem.Block{"key.pem": {Type: "PRIVATE KEY", Bytes: private}, "cert.pem": {Type: "CERTIFICATE", Bytes: cert}} {
		if err := os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(&block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// Signing in, actions and live updates must work under a path prefix and with
// TLS.
func TestWebUIWorksBehindNginx(t *testing.T) {
	d := serve(t, apitest.Example(), "")
	d.url = startNginxProxy(t, strings.TrimSuffix(d.url, "/"))
	tab := browsertest.Open(t, d.link("admin"), chromedp.Flag("ignore-certificate-errors", true))
	tab.Shows("body", "Sign out", "3/4")
	tab.Go("#/services/backend")
	tab.Click("main", "Scale")
	tab.Fill("dialog [name=count]", "5")
	tab.Click("dialog", "Scale")
	tab.Shows("main", "held at 5 by an operator")
	tab.Click(".tabs", "Logs")
	tab.Shows(".log", "backend-1 listening")
	// An idle log stream stays open. nginx would abort it, which is a console error.
	time.Sleep(12 * time.Second)
	tab.Shows(".log-panel header", "Live")
}

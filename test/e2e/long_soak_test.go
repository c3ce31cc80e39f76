package e2e_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var soakDuration = flag.Duration("soak.duration", 0, "how long TestLongRequestsSurviveScalingAndDeploys runs")

const (
	soakSockets   = 200
	soakDownloads = 20
)

// This soak test keeps WebSockets and slow downloads open to stable instances,
// alongside plain requests. Meanwhile another service is scaled and deployed,
// certificates are renewed, the daemon is killed, and nginx is reloaded
// externally. No request may be interrupted or lost.
//
//	make soak DURATION=30m
func TestLongRequestsSurviveScalingAndDeploys(t *testing.T) {
	testenv.Full(t)
	testenv.OnRequest(t, *soakDuration > 0, "-soak.duration")
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	p := s.authority()
	text := func(release int) string { return s.threeServices(image, p, release) }
	if err := s.WriteCompose(text(0)); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.ready(6)
	s.event(state.EventCertIssued, "www.example.com")
	_, end := s.load(demo.LoadOptions{
		Open: true, Rate: *soakRate, Fresh: 0.5, Duration: 24 * time.Hour,
		Methods: []demo.Method{{Name: "GET", Weight: 3}, {Name: "POST", Weight: 1}},
		// A busy machine is slow and sends fewer requests, but loses none.
		Timeout: 2 * time.Minute, MaxInFlight: 200,
	})
	long := s.longRequests()
	begin := time.Now()
	done := s.disturb(text)
	long.end()
	t.Logf("%s in %s; %d answers over %d WebSockets, %d downloads that were whole",
		done, time.Since(begin).Round(time.Second), long.answers.Load(), soakSockets, long.downloads.Load())
	if long.answers.Load() < soakSockets || long.downloads.Load() == 0 {
		t.Error("the long requests tested nothing")
	}
	r := end()
	if r.Shed > 0 {
		t.Logf("this machine was too busy for %d more requests", r.Shed)
		r.Shed = 0
	}
	lossless(t, r)
}

// The disturbances that run in half an hour. A shorter soak runs as many rounds
// as fit, and at least one.
const (
	soakRounds = 10
	soakScale  = 6 // per round, plus one deploy and one kill
	// Reload in five of the ten rounds, because more than 16 reloads with open
	// requests drop the oldest.
	soakReloadEvery = 2
)

// authority starts a CA whose certificates are renewed about five times during
// the soak.
func (s *site) authority() *certstest.Pebble {
	s.t.Helper()
	_, port, err := net.SplitHostPort(s.Public)
	if err != nil {
		s.t.Fatal(err)
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		s.t.Fatal(err)
	}
	p := certstest.Start(s.t, certstest.Options{HTTPPort: n, Life: max(50*time.Second, *soakDuration/4)})
	if err := os.WriteFile(filepath.Join(s.Dir, "ca.pem"), []byte(p.Roots), 0o644); err != nil {
		s.t.Fatal(err)
	}
	return p
}

// threeServices returns a compose file in which backend gets plain requests and
// changes, "stay" gets the long requests, and "secure" has a certificate. On a
// busy machine, a plain request may take longer than the default drain time.
func (s *site) threeServices(image string, p *certstest.Pebble, release int) string {
	service := func(name string, replicas, release int, site string) string {
		return fmt.Sprintf(`  %s:
    image: %s
    environment: {WORK_MS: "2", RELEASE: "%d"}
    deploy: {replicas: %d, update_config: {monitor: 1s}}
    x-ingress: {%s, port: 4000, drain: 2m, health: {path: /admin/monitoring/health, every: 1s}}
`, name, image, release, replicas, site)
	}
	return "services:\n" + service("backend", 3, release, "hosts: [_]") + service("stay", 2, 0, "hosts: [stay.test]") +
		service("secure", 1, release/2, "hosts: [www.example.com], tls: auto") +
		fmt.Sprintf("x-supervisor:\n  tls: {email: ops@example.com, ca: %q, ca_root: ca.pem}\n", p.Directory)
}

// disturb runs everything that could interrupt a request, spread over the
// soak's duration, and returns a summary. It completes every step, however slow
// the machine is.
func (s *site) disturb(text func(release int) string) string {
	s.t.Helper()
	rounds := min(max(1, int(*soakDuration*soakRounds/(30*time.Minute))), soakRounds)
	pause := time.NewTicker(*soakDuration / time.Duration(rounds*(soakScale+3)))
	defer pause.Stop()
	certificates := map[string]bool{}
	rest := func() {
		<-pause.C
		certificates[s.certificate()] = true
	}
	want, reloads := 3, 0
	for round := range rounds {
		for range soakScale {
			want = 8 - want
			s.must("", "scale", "backend", fmt.Sprint(want))
			s.ready(want + 3)
			rest()
		}
		s.must(text(round+1), "deploy", "-f", "-")
		rest()
		if err := errors.Join(s.Kill(), s.Start(s.ctx)); err != nil {
			s.t.Fatal(err)
		}
		rest()
		if round%soakReloadEvery == 0 {
			s.foreignReload()
			reloads++
		}
		rest()
	}
	// The lifetime of a certificate grows with the duration of the soak.
	s.eventually("wait for renewals", func() string {
		certificates[s.certificate()] = true
		if renewals := len(certificates) - 1; renewals < rounds/2 || renewals == 0 {
			return fmt.Sprintf("%d in %d rounds", renewals, rounds)
		}
		return ""
	}, wait.Within(*soakDuration+slowTimer))
	return fmt.Sprintf("%d scale events, %d deploys, %d kills of the daemon, %d reloads by somebody else and %d renewals",
		rounds*soakScale, rounds, rounds, reloads, len(certificates)-1)
}

// must runs a command that must succeed.
func (s *site) must(input string, args ...string) {
	s.t.Helper()
	if out, code := s.command(input, args...); code != 0 {
		s.t.Fatal(out)
	}
}

// certificate returns the serial number of the certificate that nginx serves.
func (s *site) certificate() (serial string) {
	s.t.Helper()
	s.eventually("ask for the certificate", func() string {
		conn, err := tls.Dial("tcp", s.Secure, &tls.Config{ServerName: "www.example.com", InsecureSkipVerify: true})
		if err != nil {
			return err.Error()
		}
		defer conn.Close()
		serial = conn.ConnectionState().PeerCertificates[0].SerialNumber.String()
		return ""
	})
	return serial
}

// foreignReload reloads nginx as an operator or a package would.
func (s *site) foreignReload() {
	s.t.Helper()
	data, err := os.ReadFile(filepath.Join(s.Dir, "nginx", "nginx.pid"))
	if err != nil {
		s.t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(data)))
	if err == nil {
		err = syscall.Kill(pid, syscall.SIGHUP)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// longRequests is a set of requests that stay in flight until stopped.
type longRequests struct {
	site               *site
	answers, downloads atomic.Int64
	stop               context.CancelFunc
	all                sync.WaitGroup
}

func (s *site) longRequests() *longRequests {
	ctx, stop := context.WithCancel(s.ctx)
	l := &longRequests{site: s, stop: stop}
	keep := func(what string, f func(context.Context) error) {
		l.all.Go(func() {
			if err := f(ctx); err != nil && ctx.Err() == nil {
				s.t.Errorf("a %s was cut at %s: %v", what, time.Now().Format(time.TimeOnly), err)
			}
		})
	}
	for range soakSockets {
		keep("WebSocket", l.socket)
	}
	for range soakDownloads {
		keep("download", l.download)
	}
	s.t.Cleanup(l.end)
	return l
}

func (l *longRequests) end() {
	l.stop()
	l.all.Wait()
}

// dial starts a request to an instance of the "stay" service.
func (l *longRequests) dial(ctx context.Context, request string) (net.Conn, *bufio.Reader, *http.Response, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", l.site.Public)
	if err != nil {
		return nil, nil, nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if _, err := io.WriteString(conn, request+"\r\n\r\n"); err != nil {
		return nil, nil, nil, errors.Join(err, conn.Close())
	}
	r := bufio.NewReader(conn)
	response, err := http.ReadResponse(r, nil)
	if err != nil {
		return nil, nil, nil, errors.Join(err, conn.Close())
	}
	return conn, r, response, nil
}

func (l *longRequests) socket(ctx context.Context) error {
	conn, r, response, err := l.dial(ctx, "GET /socket HTTP/1.1\r\nHost: stay.test\r\nConnection: Upgrade\r\nUpgrade: websocket")
	if err != nil {
		return err
	}
	defer conn.Close()
	if response.StatusCode != http.StatusSwitchingProtocols {
		return errors.New(response.Status)
	}
	for ctx.Err() == nil {
		if _, err := io.WriteString(conn, "ping"); err != nil {
			return err
		}
		if _, err := io.ReadFull(r, make([]byte, 4)); err != nil {
			return err
		}
		l.answers.Add(1)
		time.Sleep(time.Second)
	}
	return nil
}

// download repeats a download that takes up to five minutes.
func (l *longRequests) download(ctx context.Context) error {
	seconds := int(min(*soakDuration/2, 5*time.Minute).Seconds())
	for ctx.Err() == nil {
		conn, _, response, err := l.dial(ctx, fmt.Sprintf("GET /stream?seconds=%d HTTP/1.1\r\nHost: stay.test\r\nConnection: close", seconds))
		if err != nil {
			return err
		}
		data, err := io.ReadAll(response.Body)
		if err := errors.Join(err, conn.Close()); err != nil {
			return err
		}
		if lines := strings.Count(string(data), "\n"); lines != seconds {
			return fmt.Errorf("%s with %d of %d lines", response.Status, lines, seconds)
		}
		l.downloads.Add(1)
	}
	return nil
}

// Package sleeptest sends requests to sites of the example backend while they fall asleep.
package sleeptest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
)

// Service returns the compose file's entry for a site that sleeps after a second.
func Service(name, image string, park bool) string {
	keys := ""
	if park {
		keys = ", park: 1h"
	}
	return fmt.Sprintf(`  %s:
    image: %s
    environment: {WORK_MS: "0"}
    deploy: {resources: {limits: {cpus: "1", memory: 64M}}}
    x-ingress: {hosts: [%[1]s.test], port: 4000, health: {path: /health}}
    x-deploy: {ready_within: 3m}
    x-autoscale: {min: 0, max: 1, idle: 1s%[3]s}
`, name, image, keys)
}

// Site is the site of a service at one nginx.
type Site struct{ Address, Service string }

// patience is the timeout for every request and wait.
const patience = 4 * time.Minute

// do sends a request on a new connection, so that it is never repeated, and passes the body of a
// response with the wanted status to read.
func (s Site) do(ctx context.Context, method, path string, body io.Reader, want int, read func(io.Reader) error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+s.Address+path, body)
	if err != nil {
		return err
	}
	req.Host = s.Service + ".test"
	if want == http.StatusSwitchingProtocols {
		req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != want {
		return fmt.Errorf("%s %s: %s", method, path, resp.Status)
	}
	return read(resp.Body)
}

func contains(want string) func(io.Reader) error {
	return func(r io.Reader) error {
		body, err := io.ReadAll(r)
		if err == nil && !strings.Contains(string(body), want) {
			err = fmt.Errorf("the response %q lacks %q", body, want)
		}
		return err
	}
}

// Get requests a page from an instance.
func (s Site) Get(ctx context.Context) error {
	return s.do(ctx, http.MethodGet, "/", nil, http.StatusOK, contains("digest"))
}

func (s Site) post(ctx context.Context, body io.Reader) error {
	return s.do(ctx, http.MethodPost, "/", body, http.StatusOK, contains("digest"))
}

// Upload posts more than nginx buffers in memory.
func (s Site) Upload(ctx context.Context) error {
	return s.post(ctx, strings.NewReader(strings.Repeat("x", 200_000)))
}

// SlowUpload posts a body that ends only once the site is asleep.
func (s Site) SlowUpload(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return s.post(ctx, trickle(func() bool { return ctx.Err() != nil || s.Asleep(ctx) }))
}

// trickle is a slow reader that ends when the function returns true.
type trickle func() bool

func (done trickle) Read(p []byte) (int, error) {
	if time.Sleep(probeEvery); done() {
		return 0, io.EOF
	}
	return copy(p, "x"), nil
}

// WebSocket opens a WebSocket, calls meanwhile, and expects an echo.
func (s Site) WebSocket(ctx context.Context, meanwhile func()) error {
	return s.do(ctx, http.MethodGet, "/socket", nil, http.StatusSwitchingProtocols, func(r io.Reader) error {
		meanwhile()
		if _, err := io.WriteString(r.(io.Writer), "ping"); err != nil {
			return err
		}
		return contains("ping")(io.LimitReader(r, 4))
	})
}

const probeEvery = 40 * time.Millisecond

// Asleep reports whether nginx responds to the health path itself.
func (s Site) Asleep(ctx context.Context) bool {
	return s.do(ctx, http.MethodGet, "/health", nil, http.StatusOK, contains("asleep")) == nil
}

// AwaitSleep polls the health path until the site is asleep.
func (s Site) AwaitSleep(ctx context.Context) error {
	return wait.Poll(ctx, s.Service+" falls asleep", func(ctx context.Context) error {
		return wait.Expect(s.Asleep(ctx), "it is awake")
	}, wait.Within(patience), wait.Every(probeEvery))
}

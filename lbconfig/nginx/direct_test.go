package nginx_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

func TestDirectRouteEndsWithItsProcessAlsoInOldWorkers(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	p.change = append(p.change, withLua)
	container := exec.CommandContext(t.Context(), "sleep", "3600")
	if err := container.Start(); err != nil {
		t.Fatal(err)
	}
	published := backend(t, "", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusAccepted) })
	c := p.config(site("a", published))
	c.Direct = []lbconfig.DirectRoute{
		{Published: published, Address: backend(t, "direct"), PID: container.Process.Pid, Interface: "lo"},
	}
	p.apply(c)
	if got := p.do("GET /", "Host: a.test"); got.body != "direct" {
		t.Fatalf("while the process runs: %s %q", got.Status, got.body)
	}
	upload, err := net.Dial("tcp", p.public)
	if err != nil {
		t.Fatal(err)
	}
	defer upload.Close()
	responses := bufio.NewReader(upload)
	exchange := func(text string, want int) {
		t.Helper()
		fmt.Fprint(upload, text)
		if got, err := http.ReadResponse(responses, nil); err != nil || got.StatusCode != want {
			t.Fatalf("the upload got %+v, want %d: %v", got, want, err)
		}
	}
	exchange("POST / HTTP/1.1\r\nHost: a.test\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n", http.StatusContinue)
	c.Sites = append(c.Sites, site("reloads"))
	p.apply(c)
	if err := container.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = container.Wait() // reports the signal
	time.Sleep(20 * time.Millisecond)
	exchange("x", http.StatusAccepted)
	if got := p.do("GET /", "Host: a.test"); got.StatusCode != http.StatusAccepted {
		t.Errorf("after the process has exited: %s %q", got.Status, got.body)
	}
}

func TestUnusableDirectRoutes(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	p.change = append(p.change, withLua)
	first, second, other := backend(t, "ours"), backend(t, "ours"), backend(t, "other")
	for name, route := range map[string]lbconfig.DirectRoute{
		"deleted interface": {Address: other, Interface: "veth-deleted"},
		"invalid interface": {Address: other, Interface: "lo\nend 0"},
		"invalid address":   {Address: "other", Interface: "lo"},
		"closed port":       {Address: freeAddress(t), Interface: "lo"},
	} {
		route.Published, route.PID = first, os.Getpid()
		c := p.config(site("a", first, second))
		c.Direct = []lbconfig.DirectRoute{route}
		p.apply(c)
		for range 10 {
			if got := p.do("GET /", "Host: a.test"); got.body != "ours" {
				t.Fatalf("%s: %s %q", name, got.Status, got.body)
			}
		}
	}
}

func TestExitedContainerIsAvoided(t *testing.T) {
	t.Parallel()
	p := startNginx(t, func(base string) string { return strings.Replace(base, "worker_processes 2", "worker_processes 1", 1) })
	p.change = append(p.change, withLua)
	container := exec.CommandContext(t.Context(), "sleep", "3600")
	if err := container.Start(); err != nil {
		t.Fatal(err)
	}
	// Docker's proxy accepts a request and closes the connection if the container is gone.
	proxy := backend(t, "", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	c := p.config(site("a", proxy, backend(t, "other")))
	c.Direct = []lbconfig.DirectRoute{{Published: proxy, Address: backend(t, "direct"), PID: container.Process.Pid, Interface: "lo"}}
	p.apply(c)
	for n := 0; p.do("GET /", "Host: a.test").body != "direct"; n++ {
		if n == 100 {
			t.Fatal("the direct route gets no requests")
		}
	}
	if err := container.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = container.Wait() // reports the signal
	time.Sleep(20 * time.Millisecond)
	avoidedUntil := time.Now().Add(4 * time.Second)
	for range 10 {
		if got := p.do("POST /", "Host: a.test"); got.body != "other" && time.Now().Before(avoidedUntil) {
			t.Errorf("after the container has exited: %s %q", got.Status, got.body)
		}
	}
}

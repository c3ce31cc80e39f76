package fileserver_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/decide/hostfiles"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/ingress/fileserver"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

type fixed struct{ state.Cluster }

func (c *fixed) Current() (state.Cluster, <-chan struct{}) { return c.Cluster, nil }

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// publicDir returns a directory that nginx's user can enter.
func publicDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/tmp", "supervisord-")
	must(t, err, os.Chmod(dir, 0o755))
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	return dir
}

// uploads returns a directory with files that nginx serves, and files that it must not serve.
func uploads(t *testing.T, parent string) string {
	dir := filepath.Join(parent, "uploads")
	for name, mode := range map[string]os.FileMode{
		"a b?.png": 0o644, "worker.mjs": 0o644, "docs/index.html": 0o644, ".env": 0o644, "private": 0o600, "closed/a": 0o644, "../outside": 0o644,
	} {
		file := filepath.Join(dir, name)
		must(t, os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte("content of "+name), mode), os.Chtimes(file, time.Unix(1e9, 0), time.Unix(1e9, 0)))
	}
	must(t, os.Chmod(filepath.Join(dir, "closed"), 0o700), os.Symlink("../outside", filepath.Join(dir, "link")), os.Symlink("..", filepath.Join(dir, "up")),
		syscall.Mkfifo(filepath.Join(dir, "closed", "pipe"), 0o644))
	return dir
}

// startHost runs a host's nginx as www-data with its file server, and returns nginx's address.
func startHost(t *testing.T, s *fileserver.Server) (public, socket string) {
	log := slog.New(slog.DiscardHandler)
	ng := &demo.PrivateNginx{Dir: publicDir(t), User: "www-data"}
	must(t, ng.Start(t.Context()))
	t.Cleanup(func() { must(t, ng.Stop(context.Background())) })
	public, err := wait.ReservePorts()
	status, failed := wait.ReservePorts()
	must(t, err, failed)

	socket = filepath.Join(ng.Root(), "server", "socket")
	l, err := fileserver.Listen(socket)
	must(t, err)
	var running sync.WaitGroup
	running.Go(func() {
		if err := s.Serve(t.Context(), l); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
	t.Cleanup(running.Wait)

	c, _ := s.Cluster.Current()
	site := lbconfig.Site{Service: "web", Ingress: *c.Spec.Services["web"].Ingress, Directories: map[string]lbconfig.Directory{}}
	for _, f := range site.Ingress.Files {
		site.Directories[f.Path] = hostfiles.Locate(c, f.Dir).Directory(s.Host)
	}
	a := nginx.NewApplier(nginx.Options{Root: ng.Root(), Conf: ng.Conf(), Lua: true}, nginx.Host{PIDFile: ng.PIDFile(), Status: status}, log)
	out, err := a.Apply(t.Context(), lbconfig.Config{Generation: 1, Listen: []string{public}, Status: status, FileServer: socket, Sites: []lbconfig.Site{site}})
	if err != nil || len(out.Rejected) > 0 {
		t.Fatal(err, out.Rejected)
	}
	return public, socket
}

// startCluster returns the addresses of nginx on the host that writes to a mount, and on another host.
func startCluster(t *testing.T, m state.Mount, dir, volume string) (home, other, socket string) {
	scene := statetest.New()
	scene.Web.OneHost, scene.Web.Container.Mounts = true, []state.Mount{m}
	scene.Home = state.Home{Service: "web", Host: "a"}
	scene.Web.Ingress = &lbconfig.Ingress{Hosts: []string{"_"}, Port: 80, Files: []lbconfig.Files{
		{Path: "/media/", Dir: dir, MaxAge: time.Hour}, {Path: "/app/", Dir: dir, Fallback: "docs/index.html"},
	}}
	cluster := &fixed{}
	server := func(host, volume string) *fileserver.Server {
		return &fileserver.Server{
			Host: host, Cluster: cluster, Log: slog.New(slog.DiscardHandler), Types: lbconfig.UsualTypes, Peers: fileserver.Transport(&http.Transport{}),
			VolumePath: func(context.Context, string) (string, error) { return volume, nil },
		}
	}
	a := server("a", volume)
	calls := peer.NewServer(a.Log)
	calls.ServeFiles(a)
	daemon := httptest.NewServer(calls.Handler(func(*http.Request) string { return "b" }))
	t.Cleanup(daemon.Close)
	scene.A.Peer = daemon.Listener.Addr().String()
	cluster.Cluster = scene.Build()
	home, socket = startHost(t, a)
	other, _ = startHost(t, server("b", ""))
	return home, other, socket
}

// fetch describes the response to a request such as "GET /path" or "GET /path Range: bytes=0-1".
func fetch(t *testing.T, address, request string) string {
	words := strings.SplitN(request, " ", 4)
	r, err := http.NewRequestWithContext(t.Context(), words[0], "http://"+address+words[1], nil)
	must(t, err)
	if len(words) == 4 {
		r.Header.Set(strings.TrimSuffix(words[2], ":"), words[3])
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
	must(t, err)
	body, err := io.ReadAll(response.Body)
	must(t, err, response.Body.Close())
	switch h := response.Header; response.StatusCode {
	case http.StatusOK, http.StatusPartialContent:
		return fmt.Sprintf("%d %s, %s, %s", response.StatusCode, h.Get("Content-Type"), h.Get("Cache-Control"), body)
	case http.StatusForbidden, http.StatusNotFound:
		return "denied"
	default:
		return strings.TrimSpace(fmt.Sprint(response.StatusCode, " ", h.Get("Location")))
	}
}

// Clients get the same from nginx itself, from the daemon, and from the daemon of another host.
func TestEveryHostServesWhatNginxWould(t *testing.T) {
	testenv.CI(t)
	testenv.Tool(t, "nginx")
	if os.Geteuid() != 0 {
		testenv.Missing(t, "root, to run nginx as www-data")
	}
	const page = "200 text/html; charset=utf-8, no-cache, content of docs/index.html"
	responses := map[string]string{
		"GET /media/a%20b%3F.png?v=1":                        "200 image/png, max-age=3600, content of a b?.png",
		"HEAD /media/a%20b%3F.png":                           "200 image/png, max-age=3600, ",
		"GET /media/a%20b%3F.png Range: bytes=0-6":           "206 image/png, max-age=3600, content",
		`GET /media/worker.mjs If-None-Match: "3b9aca00-15"`: "304",
		"GET /media/worker.mjs":                              "200 application/javascript; charset=utf-8, max-age=3600, content of worker.mjs",
		"GET /media/docs/":                                   page,
		"GET /media/docs":                                    "301 /media/docs/",
		"GET /app/cart/1":                                    page,
		"POST /media/worker.mjs":                             "405",
		"GET /app/docs/ X-Supervisord-Path: /media/":         page,
	}
	for _, name := range []string{"", "missing", ".env", "private", "closed/a", "closed/pipe", "link", "up/outside", "worker.mjs/x", "docs/%2e%2e/.env"} {
		responses["GET /media/"+name] = "denied"
	}
	responses["GET /.supervisord/files_1/media/worker.mjs"] = "denied"
	open, closed := uploads(t, publicDir(t)), uploads(t, t.TempDir())
	must(t, os.Chmod(filepath.Dir(closed), 0o700))
	for name, tc := range map[string]struct {
		mount       state.Mount
		dir, volume string
	}{
		"open directory":   {state.Mount{Type: "bind", Source: open}, open, ""},
		"closed directory": {state.Mount{Type: "bind", Source: closed}, closed, ""},
		"part of a volume": {state.Mount{Type: "volume", Source: "test-uploads"}, "/var/lib/docker/volumes/test-uploads/_data/uploads", filepath.Dir(closed)},
	} {
		t.Run(name, func(t *testing.T) {
			home, other, socket := startCluster(t, tc.mount, tc.dir, tc.volume)
			for request, want := range responses {
				if got, remote := fetch(t, home, request), fetch(t, other, request); got != want || remote != want {
					t.Errorf("%s: got %q, and %q on another host; want %q", request, got, remote, want)
				}
			}
			if info, err := os.Stat(filepath.Dir(socket)); err != nil || info.Mode().Perm() != 0o710 {
				t.Errorf("the socket's directory is %v, %v", info, err)
			}
		})
	}
	t.Run("a container replaces the directory with a link", func(t *testing.T) {
		volume := t.TempDir()
		must(t, os.Symlink(open, filepath.Join(volume, "uploads")))
		home, other, _ := startCluster(t, state.Mount{Type: "bind", Source: volume}, filepath.Join(volume, "uploads"), "")
		must(t, os.Chmod(volume, 0o700))
		for _, address := range []string{home, other} {
			if got := fetch(t, address, "GET /media/worker.mjs"); got != "denied" {
				t.Errorf("got %q", got)
			}
		}
	})
}

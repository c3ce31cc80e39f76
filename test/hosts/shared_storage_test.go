//go:build hosts

package hosts_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
	"github.com/supervisord/supervisord/test/internal/releases"
)

// sharedSite has two services that share uploads. Their CPU limits draw them to different hosts.
const sharedSite = `name: shop
x-supervisor:
  backup:
    s3: {endpoint: "http://127.0.0.1:9000", credentials_file: /etc/s3-keys}
x-app: &app
  image: ` + image + `
  deploy: {resources: {limits: {cpus: "0.25"}}}
volumes:
  uploads: {x-shared: host}
  scans: {}
services:
  web:
    <<: *app
    volumes: ["uploads:/uploads"]
    x-backup: {engine: files, max_pause: 5m, to: ["s3://bucket"], verify: never}
  worker:
    <<: *app
    volumes: ["uploads:/uploads"]
`

// scanServices adds two writers and a reader of a plain volume to sharedSite.
const scanServices = `  scanner:
    <<: *app
    volumes: ["scans:/scans"]
    x-backup: {engine: files, max_pause: 5m, to: ["s3://bucket"], verify: never}
  indexer:
    <<: *app
    volumes: ["scans:/scans"]
  viewer:
    <<: *app
    volumes: ["scans:/scans:ro"]
`

// lastSplitting is the last release that could separate services that share storage.
const lastSplitting = "f2c5d376"

// TestSharedStorage upgrades a cluster in which two services each have a copy of one volume, and
// joins the copies. It then places, moves and recovers services that share storage.
func TestSharedStorage(t *testing.T) {
	testenv.Full(t)
	s := bootWith(t, 3, false)
	s.formWith(releases.Binary(t, lastSplitting))
	first := s.Hosts[0]
	s.deploy(first, sharedSite)
	web, worker := s.home("web"), s.home("worker")
	if web == worker {
		t.Fatalf("the earlier release placed both services on %s", web.Name)
	}
	s.inVolume(web, "shop_uploads", "echo photo >photo")
	s.inVolume(worker, "shop_uploads", "echo thumbnail >thumbnail")

	s.installDaemon()
	join := fmt.Sprintf("supervisord data move worker --to %s --join", web.Name)
	s.awaitOutput(first, join, "supervisord", "status")
	if s.home("web") != web || s.home("worker") != worker {
		t.Fatal("the upgrade moved a service")
	}
	s.eventually("all hosts run the new version", recoveryWait, s.allRun("v0.0.1"))
	if out, err := first.Exec(s.Context(), "supervisord", "data", "move", "worker", "--to", web.Name); err == nil {
		t.Fatalf("a move without --join succeeded:\n%s", out)
	}
	s.exec(first, strings.Fields(join)...)
	s.together("web", "worker")
	s.wantFiles(web, "shop_uploads", "photo\n")
	s.wantFiles(web, "shop_uploads_from_"+worker.Name, "thumbnail\n")
	s.wantFiles(worker, "shop_uploads", "thumbnail\n")
	if st, err := first.Status(s.Context()); err != nil || strings.Contains(fmt.Sprint(st.Problems), string(problems.StorageSplit)) {
		t.Errorf("problems after the join: %v, %v", st.Problems, err)
	}

	s.deploy(first, sharedSite+scanServices)
	from := s.together("scanner", "indexer", "viewer")
	s.inVolume(from, "shop_scans", "echo scan >scan")
	to := s.without(from)[0]
	if from != web {
		to = web
	}
	s.exec(first, "supervisord", "data", "move", "indexer", "--to", to.Name)
	if now := s.together("scanner", "indexer", "viewer"); now != to {
		t.Fatalf("the services are on %s after a move to %s", now.Name, to.Name)
	}
	s.wantFiles(to, "shop_scans", "scan\n")

	s.inVolume(to, "shop_scans", "echo second >second")
	s.exec(first, "sh", "-ec", "supervisord backup now web; supervisord backup now scanner")
	// A recovery does not overwrite the copies that the moves left behind.
	s.exec(from, "docker", "volume", "rm", "shop_scans")
	s.exec(worker, "docker", "volume", "rm", "shop_uploads")
	s.must(to.Kill(s.Context()))
	s.Hosts = s.without(to)
	s.awaitOutput(s.Hosts[0], "supervisord data recover --from "+to.Name, "supervisord", "status")
	s.exec(s.Hosts[0], "supervisord", "data", "recover", "--from", to.Name, "--yes")
	s.wantFiles(s.together("scanner", "indexer", "viewer"), "shop_scans", "scan\nsecond\n")
	s.wantFiles(s.together("web", "worker"), "shop_uploads", "photo\n")
}

// formWith forms a cluster of a binary, with a bucket and without a project.
func (s *scene) formWith(binary string) {
	s.Helper()
	s.loadBackend()
	s.serveBucket()
	s.onAll(func(ctx context.Context, h *hosts.Host) error {
		if err := h.Copy(ctx, binary, "/root/supervisord", "755"); err != nil {
			return err
		}
		_, err := h.Exec(ctx, "sh", "-ec", s3Keys+"\nrm -f /etc/nginx/sites-enabled/default; /root/supervisord install")
		return err
	})
	first := s.Hosts[0]
	s.must(first.Write(s.Context(), "/etc/supervisord/docker-compose.prod.yml", "name: shop\nservices:\n  idle: {image: "+image+"}\n"))
	join := strings.Fields(s.exec(first, "supervisord", "init", "--token-hosts", "2"))
	for _, h := range s.Hosts[1:] {
		s.exec(h, join...)
	}
	s.eventually("three voters", recoveryWait, s.voters(3))
}

func (s *scene) allRun(version string) func() string {
	return func() string {
		st, err := s.Hosts[0].Status(s.Context())
		if err != nil {
			return err.Error()
		}
		for _, h := range st.Hosts {
			if h.Version != version {
				return h.Name + " runs " + h.Version
			}
		}
		return ""
	}
}

// together waits until the containers of services run on exactly one host, and returns that host.
func (s *scene) together(services ...string) (home *hosts.Host) {
	s.Helper()
	s.eventually(strings.Join(services, ", ")+" run on one host", recoveryWait, func() string {
		var found, want []string
		for _, name := range services {
			for _, h := range s.Hosts {
				if s.exec(h, "docker", "ps", "-qf", "label=io.supervisord.service="+name) != "" {
					found, home = append(found, name+" on "+h.Name), h
				}
			}
		}
		if home == nil {
			return "none runs"
		}
		for _, name := range services {
			want = append(want, name+" on "+home.Name)
		}
		if got := strings.Join(found, ", "); got != strings.Join(want, ", ") {
			return got
		}
		return ""
	})
	return home
}

func (s *scene) inVolume(h *hosts.Host, volume, script string) string {
	s.Helper()
	return s.exec(h, "sh", "-ec", `dir=$(docker volume inspect -f '{{.Mountpoint}}' `+volume+`); cd "$dir"; `+script)
}

// wantFiles checks the concatenated contents of a volume's files.
func (s *scene) wantFiles(h *hosts.Host, volume, want string) {
	s.Helper()
	if got := s.inVolume(h, volume, "cat *"); got != want {
		s.Errorf("%s on %s contains %q, want %q", volume, h.Name, got, want)
	}
}

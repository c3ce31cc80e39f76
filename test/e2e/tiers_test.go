package e2e_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// frontEnd passes each request to the API over connections that it keeps open.
const frontEnd = `user root root; daemon off; master_process off; pid /tmp/pid; events {}
http {
  access_log off;
  client_body_temp_path /tmp/1; proxy_temp_path /tmp/2; fastcgi_temp_path /tmp/3; uwsgi_temp_path /tmp/4; scgi_temp_path /tmp/5;
  upstream api { server tiers-api:4000 max_fails=0; keepalive 64; keepalive_requests 1000000; }
  server {
    listen 8080;
    location / { proxy_pass http://api; proxy_http_version 1.1; proxy_set_header Connection ""; }
  }
}
`

func TestBrokenBackendBehindAFrontEnd(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	s.name = "tiers-front"
	file := func(environment string) string {
		return fmt.Sprintf(`services:
  tiers-api: {image: %[1]q, environment: {%[2]s}, expose: [4000], deploy: {replicas: 3}}
  tiers-front:
    image: %[1]q
    entrypoint: [/usr/sbin/nginx, -e, stderr, -c, /front.conf]
    restart: always
    tmpfs: [/tmp]
    volumes: [%[3]s, "./front.conf:/front.conf:ro", "/etc/passwd:/etc/passwd:ro", "/etc/group:/etc/group:ro"]
    x-ingress: {hosts: [_], port: 8080}
`, image, environment, hostTools)
	}
	config := os.WriteFile(filepath.Join(s.Dir, "front.conf"), []byte(frontEnd), 0o644)
	if err := errors.Join(config, s.WriteCompose(file(`WORK_MS: "5"`)), s.Start(s.ctx)); err != nil {
		t.Fatal(err)
	}
	s.event(state.EventReleaseHealthy, "revision 1")
	load := func() func() demo.Report {
		_, end := s.loadPath("/?ms=0&wait_ms=100", demo.LoadOptions{Open: true, Rate: 30})
		return end
	}

	end := load()
	s.deploys(file(`WORK_MS: "6"`), 0, "revision 2 is healthy")
	lossless(t, end())

	end = load()
	s.deploys(file(`FAIL: "1"`), 1, "revision 3 failed and was rolled back: tiers-front:")
	s.eventually("the broken instances are gone", func() string {
		for _, i := range s.instances() {
			if i.Phase != state.Ready {
				return fmt.Sprintf("%s is %s", i.Name, i.Phase)
			}
		}
		return ""
	})
	broken := end()
	t.Logf("with the broken release, %d requests succeeded, and the others got %v", broken.OK, broken.NonOK)
	lossless(t, load()())
}

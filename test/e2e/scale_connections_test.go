package e2e_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// pooled has a service whose instances hold four connections each and saturate their CPU limit.
const pooled = `services:
  pooled-pg:
    image: %[1]s
    command: [postgres, -c, fsync=off, -c, max_connections=26]
    environment: {POSTGRES_HOST_AUTH_METHOD: trust, POSTGRES_PASSWORD: unused}
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 2s, retries: 100}
    x-database: {engine: postgres}
  pooled-app:
    image: %[1]s
    entrypoint: [sh, -c, "for n in 1 2 3 4; do sleep 3600 | psql -h pooled-pg -U postgres & done; while :; do :; done"]
    x-database: false
    stop_signal: SIGKILL
    tmpfs: [/var/lib/postgresql/data]
    depends_on: {pooled-pg: {condition: service_healthy}}
    deploy: {resources: {limits: {cpus: "0.1"}}}
    x-autoscale: {min: 1, max: %[2]d}
`

// Of 23 connections, 5 are spare and 4 are reserved for a rollout, which leaves enough for 3 instances.
func TestScaleOutStopsAtTheConnectionLimitOfPostgreSQL(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, _ := build(t)
	s, image := newSite(t, binary, "1s"), dbtest.PostgresImage(t)
	s.name = "pooled-app"
	if err := s.WriteCompose(fmt.Sprintf(pooled, image, 1)); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	// The leader has a sample at the latest when the host takes the next one.
	samples := map[int64]bool{}
	s.eventually("the pool is measured twice", func() string {
		all, err := api.Data{Client: s.Client}.Databases(s.ctx)
		for _, d := range all.Databases {
			if len(d.Clients) > 0 && d.Clients[0].Connections == 4 {
				samples[d.At.Unix()] = true
			}
		}
		if len(samples) < 2 {
			return fmt.Sprintf("%+v, %v", all, err)
		}
		return ""
	}, wait.Within(slowTimer))
	if err := s.WriteCompose(fmt.Sprintf(pooled, image, 8)); err != nil {
		t.Fatal(err)
	}
	s.eventually("the connections bound the count", func() string {
		v := s.service()
		if v.Desired > 3 {
			t.Fatalf("%d instances: %s", v.Desired, v.Sentence)
		}
		if v.Desired < 3 || !strings.Contains(v.Sentence, "database pooled-pg has connections for only 3") {
			return fmt.Sprintf("%d instances: %s", v.Desired, v.Sentence)
		}
		return ""
	})
}

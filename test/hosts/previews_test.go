//go:build hosts

package hosts_test

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

var previewCount = flag.Int("previews", 40, "the number of previews that TestPreviews creates")

// previewFile has a site, a stateful service and a secret.
const previewFile = `services:
  web:
    image: ` + image + `
    environment: {WORK_MS: "${WORK_MS:-1}"}
    depends_on: [store]
    secrets: [key]
    deploy: &deploy
      resources: {limits: {memory: 256M}}
      update_config: {monitor: 1s}
      endpoint_mode: ${MODE:-vip}
      placement: {constraints: ["node.hostname == ${HOME_HOST}"]}
    x-ingress: {hosts: ["${COMPOSE_PROJECT_NAME}.example.com"], port: 4000, drain: 1s, health: {path: /admin/monitoring/health}}
  store:
    image: ` + image + `
    volumes: ["data:/data"]
    deploy: *deploy
volumes: {data: {}}
secrets: {key: {file: key.txt}}
`

// fourGiB makes a host report 4 GiB of memory, which fewer than eight previews fill while they are awake.
const fourGiB = `sed -E 's/^(MemTotal:).*/\1 4194304 kB/; s/^(MemFree:|MemAvailable:).*/\1 3145728 kB/; s/^(Buffers:|Cached:|SReclaimable:).*/\1 0 kB/' \
	/proc/meminfo >/run/meminfo
mount --bind /run/meminfo /proc/meminfo`

// TestPreviews fails a preview's release during a production rollout. It then creates and removes
// many sleeping previews while a host is down, which has the data of the first preview.
func TestPreviews(t *testing.T) {
	testenv.Full(t)
	s := bootWith(t, 3, false)
	for _, h := range s.Hosts {
		s.exec(h, "sh", "-ec", fourGiB)
	}
	s.install()
	form(s)
	leader := s.leader()
	absent := s.without(leader)[0]
	if out := s.exec(leader, "docker", "info", "--format", "{{.MemTotal}}"); strings.TrimSpace(out) != fmt.Sprint(4<<30) {
		t.Fatalf("the host has %s bytes of memory, want 4 GiB", out)
	}
	s.must(leader.Write(s.Context(), "/root/preview/docker-compose.prod.yml", previewFile))
	s.must(leader.Write(s.Context(), "/root/preview/key.txt", "the key of a preview"))
	up := func(n int, variables, flags string) (string, error) {
		return leader.Exec(s.Context(), "sh", "-ec", fmt.Sprintf("cd /root/preview; %s supervisord --project pr-%d up --expire 3d %s", variables, n, flags))
	}
	_, err := up(0, "HOME_HOST="+absent.Name, "")
	s.must(err)
	s.duringProductionRollout(leader, func() {
		if out, err := up(0, "WORK_MS=many HOME_HOST="+absent.Name, ""); err == nil {
			t.Errorf("a release that cannot start succeeded:\n%s", out)
		}
	})
	if events := s.exec(leader, "supervisord", "--project", "pr-0", "events", "--json"); !strings.Contains(events, `"rolled_back"`) {
		t.Errorf("the preview was not rolled back:\n%s", events)
	}

	s.must(absent.Kill(s.Context()))
	s.eventually("production has moved", projectWait, func() string {
		st, err := leader.Status(s.Context())
		if err != nil || st.Services[0].Phases.Ready != replicas || !strings.Contains(s.exec(leader, "supervisord", "hosts"), "lost") {
			return fmt.Sprint(st.Services, err)
		}
		return ""
	})
	t.Logf("with one preview: %s", s.restingUsage(leader))
	var deploys errgroup.Group
	deploys.SetLimit(4)
	began := time.Now()
	for n := 1; n <= *previewCount; n++ {
		deploys.Go(func() error {
			variables := "HOME_HOST=" + leader.Name
			if n > 4 {
				// Stable addresses would double the number of containers to start.
				variables += " MODE=dnsrr"
			}
			return retryTemporary(s.Context(), func() (string, error) { return up(n, variables, "--idle 10s") })
		})
	}
	s.must(deploys.Wait())
	t.Logf("%d more previews were created in %s", *previewCount, time.Since(began).Round(time.Second))
	s.eventually("the previews sleep", projectWait, func() (running string) {
		time.Sleep(time.Second)
		for _, h := range s.without(absent) {
			running += s.exec(h, "docker", "ps", "--filter", "name=pr-[1-9]", "--format", "{{.Names}}")
		}
		return running
	})
	t.Logf("with %d sleeping previews: %s", *previewCount, s.restingUsage(leader))
	t.Logf("a sleeping preview responded after %s s", s.visit(leader, "pr-1", "/", "-o", "/dev/null", "-w", "%{time_total}"))

	for n := 0; n <= *previewCount; n++ {
		s.must(retryTemporary(s.Context(), func() (string, error) {
			return leader.Exec(s.Context(), "supervisord", "projects", "remove", fmt.Sprint("pr-", n), "--yes", "--detach")
		}))
	}
	s.eventually("the removals finish without "+absent.Name, projectWait, func() string {
		if out := s.exec(leader, "supervisord", "projects"); strings.Contains(out, "pr-") {
			return out
		}
		return ""
	})
	s.must(absent.PowerOn(s.Context()))
	s.awaitNoTrace("pr-")
	s.eventually("production is healthy, and nothing else runs", projectWait, s.healthy(s.Hosts...))
}

// retryTemporary repeats a command while there is no leader, which a busy machine causes with two of three
// hosts, and while the host is full because earlier previews have yet to fall asleep.
func retryTemporary(ctx context.Context, command func() (string, error)) error {
	return wait.Poll(ctx, "the command succeeds", func(context.Context) error {
		out, err := command()
		text := fmt.Sprint(out, err)
		if err != nil && !strings.Contains(text, "exit status 6") && !strings.Contains(text, "no capacity") {
			return wait.Stop(err)
		}
		return err
	}, wait.Within(projectWait), wait.Every(time.Second))
}

// duringProductionRollout calls f while production rolls out revision 2, which must succeed and lose no request.
func (s *scene) duringProductionRollout(h *hosts.Host, f func()) {
	slow := "    environment: {VARIANT: 2}\n    deploy:\n      update_config: {delay: 3s}\n"
	s.must(h.Write(s.Context(), "/tmp/variant.yml", strings.Replace(file, "    deploy:\n", slow, 1)))
	end := s.load()
	s.exec(h, "supervisord", "deploy", "-f", "/tmp/variant.yml", "--detach")
	f()
	s.eventually("production's release is healthy", projectWait, func() string {
		if events := s.exec(h, "supervisord", "events", "--json"); strings.Count(events, `"release_healthy"`) != 2 {
			return events
		}
		return ""
	})
	s.lossless(end(), s.Hosts...)
	if st, err := h.Status(s.Context()); err != nil || st.Spec.Revision != 2 {
		s.Fatalf("production has revision %d, want 2: %v", st.Spec.Revision, err)
	}
}

// restingUsage describes the CPU and memory usage of a host's daemons over 20 seconds.
// Memory is the proportional set size. The figures of supervisord include its helper containers.
func (s *scene) restingUsage(h *hosts.Host) string {
	const measure = `ticks() { for p in $(pidof $1); do cat /proc/$p/stat; done | awk '{t += $14+$15} END {print t}'; }
memory() { for p; do cat /proc/$p/smaps_rollup 2>/dev/null || true; done | awk '/^Pss:/ {m += $2} END {print int(m/1024)}'; }
sleep 10
for name in supervisord dockerd nginx; do
	(before=$(ticks $name); sleep 20; echo $name $before $(ticks $name) $(memory $(pidof $name)) | awk '{printf "%s %.2f%% %d MiB; ", $1, ($3-$2)/20, $4}') &
done; wait
echo "all processes $(memory $(ps -eo pid=)) MiB"`
	return s.exec(h, "sh", "-ec", measure)
}

//go:build hosts

package hosts_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// pairFile has a database with a standby, and a writer on each host. A writer logs the rows
// that were acknowledged. Its second session does not wait for the standby, so only the lease
// keeps a replaced primary from acknowledging its rows.
const pairFile = `volumes: {db: {}, plain: {}, floor: {}}
services:
  db:
    image: IMAGE
    environment: {POSTGRES_PASSWORD: secret, POSTGRES_USER: shop}
    volumes: ["db:/var/lib/postgresql/data"]
    x-database: {standby: true}
    x-backup: {engine: postgres, verify: never, to: [/var/backups/supervisord]}
  writer:
    image: IMAGE
    x-database: false
    stop_grace_period: 1s
    deploy: {mode: global, endpoint_mode: dnsrr}
    tmpfs: [/var/lib/postgresql/data]
    volumes: ["/var/lib/writer:/log"]
    environment: {PGPASSWORD: secret, PGUSER: shop, PGHOST: db, PGCONNECT_TIMEOUT: "10"}
    entrypoint: [sh, -c]
    command:
      - |
        write() {
          while sleep 0.5; do
            printf '%s\n' "SET synchronous_commit = $$1;" "INSERT INTO sales DEFAULT VALUES RETURNING *, '$$1' \\watch 0.2" | psql -qAtF ' ' -v ON_ERROR_STOP=1 >>/log/acknowledged
          done
        }
        until [ -e /log/start ]; do sleep 1; done
        write local & write on
`

const salesTable = `CREATE TABLE sales (id uuid DEFAULT gen_random_uuid(),
	timeline text DEFAULT substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8), at bigint DEFAULT extract(epoch FROM clock_timestamp()) * 1000)`

const pairWait = 5 * time.Minute

// pairScene is a scene with pairFile.
type pairScene struct {
	*scene
	file string
}

// startPair forms a cluster of three hosts, and deploys pairFile.
func startPair(t *testing.T) *pairScene {
	return startPairWith(t, func(*pairScene) string { return pairFile })
}

// startPairWith is startPair for a variant of pairFile, which file returns once the daemon is installed.
func startPairWith(t *testing.T, file func(*pairScene) string) *pairScene {
	p := &pairScene{scene: bootWith(t, 3, false)}
	p.installDaemon()
	postgres, archive := dbtest.PostgresImage(t), filepath.Join(p.dir, "postgres.tar")
	p.command("docker", "save", "-o", archive, postgres)
	p.onAll(func(ctx context.Context, h *hosts.Host) error { return h.Load(ctx, archive) })
	p.file = strings.ReplaceAll(file(p), "IMAGE", postgres)
	p.formPair()
	return p
}

// formPair joins the hosts, deploys p.file and starts the writers.
func (p *pairScene) formPair() {
	first := p.Hosts[0]
	p.must(first.Write(p.Context(), "/etc/supervisord/docker-compose.prod.yml", p.file))
	join := strings.Fields(p.exec(first, "supervisord", "init", "--token-hosts", "2"))
	for _, h := range p.Hosts[1:] {
		p.exec(h, join...)
	}
	p.Log("the cluster is formed")
	p.await(first, "synchronous", func(s api.Standby) bool { return s.State == "synchronous" })
	p.awaitQuery(first, "db", "SELECT 1", "1")
	_, err := p.query(first, "db", salesTable)
	p.must(err)
	p.onAll(func(ctx context.Context, h *hosts.Host) error { return h.Write(ctx, "/var/lib/writer/start", "") })
}

// inWriter runs a program in a host's writer.
func (p *pairScene) inWriter(h *hosts.Host, argv ...string) (string, error) {
	const script = `exec docker exec $(docker ps -q -f label=io.supervisord.service=writer | head -n 1) "$@"`
	out, err := h.Exec(p.Context(), append([]string{"sh", "-c", script, "sh"}, argv...)...)
	return strings.TrimSpace(out), err
}

func (p *pairScene) query(h *hosts.Host, name, sql string) (string, error) {
	return p.inWriter(h, "psql", "-h", name, "-qAtc", sql)
}

func (p *pairScene) awaitQuery(h *hosts.Host, name, sql, want string) {
	p.Helper()
	p.poll(sql+" on "+name+" from "+h.Name, func() string {
		if out, err := p.query(h, name, sql); err != nil || out != want {
			return fmt.Sprintf("%q, %v", out, err)
		}
		return ""
	})
}

// poll is eventually at a pace that leaves the CPU to the hosts.
func (p *pairScene) poll(what string, is func() string) {
	p.Helper()
	last := ""
	p.eventually(what, pairWait, func() string {
		why := is()
		if why != "" {
			if why != last {
				p.Logf("%s %s: %s", time.Now().UTC().Format(time.TimeOnly), what, why)
			}
			last = why
			time.Sleep(time.Second)
		}
		return why
	})
}

func (p *pairScene) status(h *hosts.Host) (s api.Standby, err error) {
	text, err := h.Exec(p.Context(), "supervisord", "databases", "--json")
	var all api.Databases
	if err == nil {
		err = json.Unmarshal([]byte(text), &all)
	}
	if len(all.Standbys) > 0 {
		s = all.Standbys[0]
	}
	return s, err
}

// await waits until a host reports a status that ok accepts.
func (p *pairScene) await(h *hosts.Host, what string, ok func(api.Standby) bool) (s api.Standby) {
	p.Helper()
	p.poll(what, func() string {
		var err error
		if s, err = p.status(h); err != nil || !ok(s) {
			return fmt.Sprintf("primary on %s, standby on %q is %s %s %v", s.Primary, s.Host, s.State, s.Error, err)
		}
		return ""
	})
	return s
}

func (p *pairScene) host(name string) *hosts.Host {
	return p.Hosts[slices.IndexFunc(p.Hosts, func(h *hosts.Host) bool { return h.Name == name })]
}

// settle waits until the standby is synchronous and every host writes.
func (p *pairScene) settle() (primary, standby, third *hosts.Host) {
	p.Helper()
	p.awaitWrites(p.Hosts...)
	var s api.Standby
	for _, h := range p.Hosts {
		s = p.await(h, "synchronous", func(s api.Standby) bool { return s.State == "synchronous" })
	}
	primary, standby = p.host(s.Primary), p.host(s.Host)
	return primary, standby, slices.DeleteFunc(p.without(primary), func(h *hosts.Host) bool { return h == standby })[0]
}

// sale is an acknowledged row.
type sale struct {
	id, timeline string
	at           time.Time
	// durable is false if the commit did not wait for the standby.
	durable bool
}

func (p *pairScene) acknowledged(h *hosts.Host) (all []sale) {
	p.Helper()
	for line := range strings.Lines(p.exec(h, "sh", "-c", "cat /var/lib/writer/acknowledged || :")) {
		var s sale
		var at int64
		var commit string
		// The last line may be incomplete.
		if n, _ := fmt.Sscan(line, &s.id, &s.timeline, &at, &commit); n == 4 && strings.HasSuffix(line, "\n") {
			s.at, s.durable = time.UnixMilli(at), commit == "on"
			all = append(all, s)
		}
	}
	return all
}

// awaitWrites waits until each of the hosts has had a new row acknowledged.
func (p *pairScene) awaitWrites(on ...*hosts.Host) {
	p.Helper()
	now := time.Now()
	for _, h := range on {
		p.poll("writes on "+h.Name, func() string {
			if !slices.ContainsFunc(p.acknowledged(h), func(s sale) bool { return s.durable && s.at.After(now) }) {
				return "none yet"
			}
			return ""
		})
	}
}

// longestGap returns the longest time since start in which a host had no row acknowledged.
func (p *pairScene) longestGap(h *hosts.Host, start time.Time) (gap time.Duration) {
	var last time.Time
	for _, s := range p.acknowledged(h) {
		if !s.durable {
			continue
		}
		if s.at.After(start) && !last.IsZero() {
			gap = max(gap, s.at.Sub(last))
		}
		last = s.at
	}
	return gap.Round(100 * time.Millisecond)
}

// resumed waits for writes on the given hosts, and logs how long they had none since start.
func (p *pairScene) resumed(start time.Time, on ...*hosts.Host) {
	p.Helper()
	p.awaitWrites(on...)
	for _, h := range on {
		p.Logf("RESULT %s had no writes for %s", h.Name, p.longestGap(h, start))
	}
}

// verify checks that the primary has every durable row that any writer logged, and that no
// primary acknowledged a row after its successor had.
func (p *pairScene) verify() {
	p.Helper()
	var all []sale
	for _, h := range p.Hosts {
		all = append(all, p.acknowledged(h)...)
	}
	var stored string
	p.poll("reading the rows", func() string {
		var err error
		if stored, err = p.query(p.Hosts[0], "db", "SELECT id FROM sales"); err != nil {
			return err.Error()
		}
		return ""
	})
	has := map[string]bool{}
	for id := range strings.FieldsSeq(stored) {
		has[id] = true
	}
	lost, durable := 0, 0
	first, last := map[string]time.Time{}, map[string]time.Time{}
	slices.SortFunc(all, func(a, b sale) int { return a.at.Compare(b.at) })
	for _, s := range all {
		if last[s.timeline] = s.at; first[s.timeline].IsZero() {
			first[s.timeline] = s.at
		}
		if s.durable {
			if durable++; !has[s.id] {
				lost++
			}
		}
	}
	if p.Logf("RESULT %d of %d acknowledged rows are lost, on %d timelines", lost, durable, len(first)); lost > 0 || durable == 0 {
		p.Fail()
	}
	timelines := slices.Sorted(maps.Keys(first))
	for k := 1; k < len(timelines); k++ {
		if old, next := timelines[k-1], timelines[k]; last[old].After(first[next]) {
			p.Errorf("invariant: timeline %s acknowledged a row %s after timeline %s did", old, last[old].Sub(first[next]), next)
		}
	}
}

//go:build hosts

package hosts_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// TestFailover runs a database with a standby through switches, faults and its life cycle,
// with a writer on each host. Each part can run alone.
func TestFailover(t *testing.T) {
	testenv.Release(t)
	all := startPair(t)
	for _, part := range []struct {
		name string
		run  func(p *pairScene, primary, standby, third *hosts.Host)
	}{
		{"reads", readFromStandby},
		{"switch", switchTwice},
		{"limits", changeLimits},
		{"load", loadHeavily},
		{"firewall", flushFirewall},
		{"kill", killPrimary},
		{"partition", partitionPrimary},
		{"link", cutLink},
		{"freeze", freezePrimary},
		{"daemons", stopDaemons},
		{"both", killStandbyThenPrimary},
		{"helpers", replaceOutdatedHelpers},
		{"drain", drainPrimary},
		// A drain would wait for five minutes after this failed switch.
		{"cancel", cancelPromotion},
		{"lifecycle", restartAndStop},
		{"pgbench", measureThroughput},
		{"removal", removeStandbyKey},
	} {
		ok := t.Run(part.name, func(t *testing.T) {
			p := &pairScene{scene: &scene{T: t, Fleet: all.Fleet, dir: all.dir}, file: all.file}
			primary, standby, third := p.settle()
			t.Logf("the primary is on %s, the standby on %s, and %s leads", primary.Name, standby.Name, p.leader().Name)
			part.run(p, primary, standby, third)
			p.verify()
		})
		if !ok {
			t.Fatal("the remaining parts need a working cluster")
		}
	}
}

const inRecovery = "SELECT pg_is_in_recovery()"

func readFromStandby(p *pairScene, primary, standby, third *hosts.Host) {
	for _, h := range p.Hosts {
		p.awaitQuery(h, "db", inRecovery, "f")
		p.awaitQuery(h, "db-ro", inRecovery, "t")
	}
	_, err := p.query(third, "db-ro", "SELECT pg_wal_replay_pause()")
	p.must(err)
	p.await(third, "lag", func(s api.Standby) bool { return s.Lag != nil && *s.Lag >= 1 })
	if out := p.exec(third, "curl", "-s", "http://127.0.0.1:9370/metrics/cluster"); !strings.Contains(out, `standby_lag_seconds{service="db"}`) {
		p.Error("the lag is not a metric")
	}
	// Without the standby, reads go to the primary and writes continue.
	start := time.Now()
	p.exec(standby, "sh", "-c", "docker pause $(docker ps -q -f label=io.supervisord.service=db)")
	p.await(third, "disconnected", func(s api.Standby) bool { return s.State == "disconnected" })
	p.awaitQuery(third, "db-ro", inRecovery, "f")
	p.resumed(start, p.Hosts...)
	p.exec(standby, "sh", "-c", "docker kill $(docker ps -q -f label=io.supervisord.service=db)")
	p.awaitQuery(primary, "db-ro", inRecovery, "t")
}

func switchTwice(p *pairScene, _, _, third *hosts.Host) {
	for range 2 {
		primary, standby, _ := p.settle()
		const identity = "stat -c %i /var/lib/docker/volumes/*_db/_data/PG_VERSION; docker volume ls -q | grep _before_ || :"
		before, start := p.exec(primary, "sh", "-c", identity), time.Now()
		p.Log(p.exec(third, "supervisord", "data", "switch", "db"))
		p.resumed(start, p.Hosts...)
		if now, next, _ := p.settle(); now != standby || next != primary {
			p.Fatalf("the primary is on %s and the standby on %s", now.Name, next.Name)
		}
		if after := p.exec(primary, "sh", "-c", identity); after != before {
			p.Errorf("the old primary was copied again: %s before, %s after", before, after)
		}
	}
}

// failsOver waits until the standby has taken over and the other hosts write.
func (p *pairScene) failsOver(start time.Time, standby, third *hosts.Host) {
	p.Helper()
	p.await(third, "promoted", func(s api.Standby) bool { return s.Primary == standby.Name && s.State != "promoting" })
	p.resumed(start, standby, third)
	p.await(third, "a new standby", func(s api.Standby) bool { return s.Host == third.Name && s.Lag != nil })
}

// oldPrimaryStops waits until a returned host has removed its database, and checks that it
// still has the data.
func (p *pairScene) oldPrimaryStops(h *hosts.Host) {
	p.Helper()
	p.poll("the old primary is removed", func() string {
		return strings.TrimSpace(p.exec(h, "docker", "ps", "-aq", "-f", "label=io.supervisord.service=db"))
	})
	p.exec(h, "sh", "-c", "cd /var/lib/docker/volumes/*_db/_data && test -s PG_VERSION && test ! -e standby.signal")
}

func killPrimary(p *pairScene, primary, standby, third *hosts.Host) {
	start := time.Now()
	p.must(primary.Kill(p.Context()))
	p.failsOver(start, standby, third)
	p.must(primary.PowerOn(p.Context()))
	p.oldPrimaryStops(primary)
}

func partitionPrimary(p *pairScene, primary, standby, third *hosts.Host) {
	const occupied = "cd /var/lib/docker/volumes/*_db/_data && test -s PG_VERSION && test ! -e standby.signal"
	_, empty := third.Exec(p.Context(), "sh", "-c", occupied)
	p.exec(primary, "systemctl", "stop", "supervisord")
	start := time.Now()
	p.must(primary.CutOff(p.Context()))
	p.failsOver(start, standby, third)
	if empty == nil {
		// An earlier part left an old primary where the new standby is.
		p.happened(third, state.EventDataKept)
		p.exec(third, "sh", "-c", "ls /var/lib/docker/volumes/*_db_before_*/_data/PG_VERSION")
	}
	p.must(primary.Heal(p.Context()))
	// The old primary runs, and its writer still has the old route, but the lease has expired.
	if out, err := p.query(primary, "db", "SELECT 1"); err == nil {
		p.Errorf("the old primary responds with %q", out)
	}
	p.exec(primary, "systemctl", "start", "supervisord")
	p.oldPrimaryStops(primary)
}

// cutLink separates the primary from the standby. The leader decides which of them continues.
func cutLink(p *pairScene, primary, standby, third *hosts.Host) {
	start := time.Now()
	heal, err := primary.CutLink(p.Context(), standby)
	p.must(err)
	s := p.await(third, "released or promoted", func(s api.Standby) bool {
		return (s.Primary == primary.Name && s.State != "synchronous") || (s.Primary == standby.Name && s.State != "promoting")
	})
	p.resumed(start, p.host(s.Primary), third)
	p.must(heal(p.Context()))
}

func freezePrimary(p *pairScene, primary, standby, third *hosts.Host) {
	start := time.Now()
	thaw, err := primary.Freeze(p.Context())
	p.must(err)
	p.failsOver(start, standby, third)
	p.must(thaw(p.Context()))
	p.oldPrimaryStops(primary)
}

// stopDaemons checks that a working pair needs no daemon, and that a primary is not replaced
// because its daemon is down.
func stopDaemons(p *pairScene, primary, standby, third *hosts.Host) {
	start := time.Now()
	systemctl := func(do string, on ...*hosts.Host) {
		p.onAll(func(ctx context.Context, h *hosts.Host) (err error) {
			if slices.Contains(on, h) {
				_, err = h.Exec(ctx, "systemctl", do, "--no-block", "supervisord")
			}
			return err
		})
	}
	writesFor := func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end); {
			p.awaitWrites(p.Hosts...)
		}
	}
	systemctl("stop", p.Hosts...)
	writesFor(15 * time.Second)
	systemctl("start", standby, third)
	p.awaitProblem(third, func(found problems.Problem) bool {
		return found.Key == problems.HostLost && found.Subject == "host "+primary.Name
	})
	writesFor(10 * time.Second)
	systemctl("start", primary)
	if now, _, _ := p.settle(); now != primary {
		p.Errorf("the primary moved to %s", now.Name)
	}
	p.resumed(start, p.Hosts...)
}

func (p *pairScene) awaitProblem(h *hosts.Host, matches func(problems.Problem) bool) {
	p.Helper()
	p.poll("a problem", func() string {
		if st, err := h.Status(p.Context()); err != nil || !slices.ContainsFunc(st.Problems, matches) {
			return fmt.Sprintf("%d other problems, %v", len(st.Problems), err)
		}
		return ""
	})
}

// killStandbyThenPrimary checks that a standby that lacks rows is not promoted.
func killStandbyThenPrimary(p *pairScene, primary, standby, third *hosts.Host) {
	start := time.Now()
	p.must(standby.Kill(p.Context()))
	p.await(third, "released", func(s api.Standby) bool { return s.State != "synchronous" })
	p.resumed(start, primary, third)
	p.must(primary.Kill(p.Context()))
	p.must(standby.PowerOn(p.Context()))
	p.awaitProblem(third, func(found problems.Problem) bool { return found.Command == "supervisord data switch db --force" })
	p.poll("the switch is rejected", func() string {
		out, _ := third.Exec(p.Context(), "sh", "-c", "supervisord data switch db 2>&1; echo exit $?")
		if strings.Contains(out, "exit 0") {
			p.Fatalf("the standby was promoted: %s", out)
		}
		if !strings.Contains(out, "--force") {
			return out
		}
		return ""
	})
	if out, err := third.Exec(p.Context(), "supervisord", "data", "recover", "db", "--empty", "--yes"); err == nil {
		p.Fatalf("the standby was discarded: %s", out)
	}
	p.must(primary.PowerOn(p.Context()))
	if now, _, _ := p.settle(); now != primary {
		p.Errorf("the primary moved to %s", now.Name)
	}
}

// cancelPromotion empties the standby's volume while its promotion waits for the old primary's
// lease to expire. The old primary is partitioned, and still runs when it gets the service back.
func cancelPromotion(p *pairScene, primary, standby, third *hosts.Host) {
	const empty = `until supervisord databases --json | grep -q '"promoting"'; do sleep 0.2; done
		db=$(docker ps -q -f label=io.supervisord.service=db)
		docker pause $db; rm -rf /var/lib/docker/volumes/*_db/_data/*; docker kill $db`
	p.exec(primary, "systemctl", "stop", "supervisord")
	p.must(primary.CutOff(p.Context()))
	p.exec(standby, "timeout", "300", "sh", "-ec", empty)
	p.awaitProblem(third, func(found problems.Problem) bool {
		return strings.Contains(found.Summary, "cannot be promoted") && strings.Contains(found.Hint, "data switch db --cancel")
	})
	const cancel = "supervisord data switch db --cancel >/tmp/cancel.log 2>&1; echo exit $? >>/tmp/cancel.log"
	p.exec(third, "systemd-run", "sh", "-c", strings.ReplaceAll(cancel, "$", "$$"))
	p.await(third, "canceled", func(s api.Standby) bool { return s.Primary == primary.Name })
	time.Sleep(2 * time.Second)
	if out := p.exec(third, "cat", "/tmp/cancel.log"); out != "" {
		p.Errorf("the command returned while the database was down: %s", out)
	}
	p.must(primary.Heal(p.Context()))
	p.exec(primary, "systemctl", "start", "supervisord")
	p.Log(p.awaitOutput(third, "exit 0", "cat", "/tmp/cancel.log"))
	if now, _, _ := p.settle(); now != primary {
		p.Errorf("the primary is on %s", now.Name)
	}
}

func drainPrimary(p *pairScene, primary, standby, third *hosts.Host) {
	start := time.Now()
	p.exec(third, "supervisord", "hosts", "drain", primary.Name, "--wait")
	p.resumed(start, standby, third)
	p.exec(third, "supervisord", "hosts", "resume", primary.Name)
	p.await(third, "the former primary follows", func(s api.Standby) bool {
		return s.Primary == standby.Name && s.Host == primary.Name && s.Lag != nil
	})
	p.awaitWrites(primary)
}

const waitsForStandby = "grep synchronous_standby_names /var/lib/docker/volumes/*_db/_data/postgresql.auto.conf"

func restartAndStop(p *pairScene, primary, standby, third *hosts.Host) {
	start := time.Now()
	p.exec(third, "supervisord", "restart", "db")
	p.resumed(start, third)
	p.settle()

	p.deployText(third, strings.Replace(p.file, "    x-database: {", "    command: [postgres, -c, max_connections=120]\n    x-database: {", 1))
	p.awaitQuery(third, "db-ro", inRecovery+", current_setting('max_connections')", "t|120")
	p.settle()

	// A primary that crashes waits for the standby again, and needs a new lease.
	p.exec(primary, "sh", "-c", "docker kill $(docker ps -q -f label=io.supervisord.service=db)")
	p.settle()

	p.exec(primary, "sh", "-c", waitsForStandby)
	p.exec(third, "supervisord", "stop", "db")
	if out, err := primary.Exec(p.Context(), "sh", "-c", waitsForStandby); err == nil {
		p.Errorf("the stopped primary still waits: %s", out)
	}
	p.poll("the standby stops", func() string {
		return strings.TrimSpace(p.exec(standby, "docker", "ps", "-aq", "-f", "label=io.supervisord.service=db"))
	})
	p.exec(third, "supervisord", "start", "db")
	p.settle()

	if out, _ := third.Exec(p.Context(), "sh", "-c", "supervisord data move db --to "+standby.Name+" 2>&1"); !strings.Contains(out, "data switch db") {
		p.Errorf("a move to the standby's host: %s", out)
	}
}

func removeStandbyKey(p *pairScene, primary, standby, third *hosts.Host) {
	p.deployText(third, strings.Replace(p.file, "{standby: true}", "{standby: false}", 1))
	p.awaitWrites(p.Hosts...)
	p.awaitQuery(third, "db", "SELECT count(*), current_setting('synchronous_standby_names') FROM pg_replication_slots", "0|")
	for _, h := range []*hosts.Host{primary, standby} {
		p.poll("the helpers are removed", func() string {
			return strings.TrimSpace(p.exec(h, "docker", "ps", "-a", "--format", "{{.Names}}", "-f", "name=supervisord-(lease|tap|tunnel|link-db-ro)"))
		})
	}
}

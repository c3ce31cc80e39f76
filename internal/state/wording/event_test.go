package wording_test

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
)

var update = flag.Bool("update", false, "write the golden files")

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// examples returns events that cover every kind and every form of its sentence.
func examples() []state.Event {
	change := &state.Difference{Changed: []string{"web"}, Removed: []string{"old"}}
	web := func(e state.Event) state.Event {
		e.Service, e.Instance, e.Host = "web", "web-3", "a"
		return e
	}
	db := func(e state.Event) state.Event {
		e.Service, e.Host, e.Object = "db", "a", "db-20260102-030405-7"
		return e
	}
	cert := func(e state.Event) state.Event {
		e.Host, e.Object, e.Issuer = "a", "www.example.com", "Example CA"
		return e
	}
	return []state.Event{
		{Kind: state.EventProjectRemoving, Project: "pr-1"},
		{Kind: state.EventProjectRemoving, Project: "pr-1", By: "ann"},
		{Kind: state.EventProjectRemoving, Project: "pr-1", Expires: now},
		{Kind: state.EventProjectRemovalBlocked, Project: "pr-1", Host: "a", Reason: "volume pr-1_data is in use"},
		{Kind: state.EventProjectRemoved, Project: "pr-1"},
		{Kind: state.EventSpecAccepted, Project: "pr-1", Revision: 2, Change: &state.Difference{Changed: []string{"pr-1.web"}}},
		{Kind: state.EventClusterStarted, Object: "3kq7c2"},
		{Kind: state.EventClusterOpened},
		{Kind: state.EventStorageRecorded, Service: "db", Host: "a", Target: "/var/lib/postgresql/data"},
		{Kind: state.EventStorageReplaced, Service: "db", Host: "a", Object: "volume shop_db", Revision: 4},
		{Kind: state.EventStorageForgotten, Service: "db", Host: "a", Object: "volume shop_db", By: "root"},
		web(state.Event{Kind: state.EventInstanceParked, Bytes: 512 << 20}),
		web(state.Event{Kind: state.EventInstanceParked}),
		web(state.Event{Kind: state.EventInstanceReserved}),
		web(state.Event{Kind: state.EventInstanceUnparked}),
		web(state.Event{Kind: state.EventInstanceFailed, Role: state.RoleSpare, Reason: "its container exited with code 137"}),
		web(state.Event{Kind: state.EventInstanceAvoided, Reason: string(state.SymptomHangs)}),
		web(state.Event{Kind: state.EventInstanceReadmitted}),
		{Kind: state.EventTokenCreated, Object: "t1", Duration: time.Hour},
		{Kind: state.EventTokenRevoked, Object: "t1"},
		{Kind: state.EventHostAdmitted, Host: "b", Object: "t1"},
		{Kind: state.EventHostCertRevoked, Host: "b", Object: "5f"},
		{Kind: state.EventHostJoined, Host: "b"},
		{Kind: state.EventHostLost, Host: "b", Reason: "no contact for 10s", Count: 3, Names: []string{"db-1"}},
		{Kind: state.EventHostLost, Host: "b", Reason: "no contact for 10s", Count: 1},
		{Kind: state.EventHostBack, Host: "b", Duration: 12300 * time.Millisecond},
		{Kind: state.EventHostDraining, Host: "b"},
		{Kind: state.EventHostResumed, Host: "b"},
		{Kind: state.EventAddressPublished, Names: []string{"a", "b"}},
		{Kind: state.EventHostRemoved, Host: "b"},
		{Kind: state.EventHostRemoved, Host: "b", Names: []string{"cache", "db"}},
		{Kind: state.EventClockSkew, Host: "b", Object: "a", Duration: -10 * time.Minute},
		{Kind: state.EventClockSkew, Host: "b", Object: "a"},
		{Kind: state.EventTimeCorrected, Duration: time.Hour + 10*time.Millisecond},
		{Kind: state.EventTimeCorrected, Duration: -time.Hour},
		{
			Kind: state.EventDeployUndone, Severity: state.SeverityWarning, Host: "b", Service: "web",
			Revision: 4, Previous: 3, By: "a deploy by ci", Object: "web:2", Target: "web:1",
		},
		{Kind: state.EventSpecReinterpreted, Severity: state.SeverityWarning, Host: "b", Revision: 4, Names: []string{"db", "web"}},
		{
			Kind: state.EventSettingNotApplied, Severity: state.SeverityWarning, Host: "b",
			Revision: 4, Detail: "services.web.annotations: requires Docker 24 or later",
		},
		{Kind: state.EventProtectionRemoved, Severity: state.SeverityWarning, Service: "db", Revision: 4, Detail: "its standby is removed"},
		{Kind: state.EventSpecConflict, Host: "b", Revision: 4, Previous: 2, Object: "docker-compose.prod.yml.b.1"},
		{Kind: state.EventSpecConflict, Host: "b", Revision: 4, Object: "docker-compose.prod.yml.b.1"},
		{Kind: state.EventSpecAccepted, Host: "a", Revision: 4, Change: change},
		{Kind: state.EventSpecRejected, Host: "a", Revision: 4, Reason: "services.web.image: missing"},
		{
			Kind: state.EventScalingPreviewed, Service: "web", Revision: 4, Duration: 24 * time.Hour,
			Detail: "61.3 instance-hours instead of 74.0, 0.02% late instead of 0%, at most 7 instances instead of 9",
		},
		{
			Kind: state.EventScaledOut, Service: "web", Was: 2, Count: 4,
			Decision: &autoscale.Decision{From: 2, To: 4, Reason: autoscale.ReasonOperator, Wanted: 2},
		},
		{
			Kind: state.EventScaledIn, Service: "web", Was: 4, Count: 3,
			Decision: &autoscale.Decision{From: 4, To: 3, Reason: autoscale.ReasonOperator, Wanted: 4},
		},
		{Kind: state.EventHeld, Service: "web", Was: 2, Count: 5, By: "an operator"},
		{Kind: state.EventHeld, Service: "web", Was: 5, Count: 4},
		{Kind: state.EventReleased, Service: "web", Count: 1},
		{Kind: state.EventServiceAsleep, Service: "web", Reason: "15m without requests"},
		{Kind: state.EventServiceWoken, Service: "web", Reason: "a request"},
		{Kind: state.EventProjectAsleep, Project: "pr-12", Reason: "15m without requests"},
		{Kind: state.EventProjectWoken, Project: "pr-12", Reason: "a request"},
		{Kind: state.EventServiceStopped, Service: "web", By: "ann"},
		{Kind: state.EventServiceStarted, Service: "web", By: "ann", Count: 2},
		{Kind: state.EventServiceRestarting, Service: "web", By: "ann", Count: 1},
		{Kind: state.EventServiceRestarted, Service: "web", By: "ann", Duration: 9 * time.Second},
		{Kind: state.EventServiceRestarted, Service: "web", By: "ann", Reason: "web-3 on a failed: exit code 1"},
		{Kind: state.EventProblemRaised, Object: "service web", Alert: &state.Alert{Summary: "web is down: exit code 1"}},
		{
			Kind: state.EventProblemCleared, Object: "service web", Duration: 3 * time.Minute,
			Alert: &state.Alert{Summary: "web is down: exit code 1"},
		},
		{Kind: state.EventSilenced, Object: "service web", By: "ann", Duration: time.Hour},
		{Kind: state.EventSilenceEnded, Object: "service web", By: "ann"},
		web(state.Event{Kind: state.EventInstanceReady, Duration: 1530 * time.Millisecond}),
		web(state.Event{Kind: state.EventInstanceDraining, Reason: "its definition changed"}),
		web(state.Event{Kind: state.EventInstanceFailed, Reason: "exit code 137", Failures: 1}),
		web(state.Event{Kind: state.EventInstanceFailed, Reason: "exit code 137", Failures: 3, RetryIn: 2 * time.Second}),
		web(state.Event{Kind: state.EventInstanceFailed, Reason: "exit code 137", Role: state.RoleCanary}),
		web(state.Event{Kind: state.EventInstanceGone, Duration: 3 * time.Second}),
		web(state.Event{Kind: state.EventInstanceSlow, Severity: state.SeverityWarning, Duration: time.Minute, Reason: "connection refused"}),
		web(state.Event{Kind: state.EventInstanceExited, Duration: 11 * time.Second}),
		web(state.Event{Kind: state.EventWorkInterrupted, Names: []string{"invoice-7", "mail-8"}, Count: 1}),
		web(state.Event{Kind: state.EventProcessKilled, Severity: state.SeverityWarning}),
		web(state.Event{
			Kind: state.EventInstanceKilled, Severity: state.SeverityWarning,
			Reason: "it did not exit within its grace period of 10s",
		}),
		web(state.Event{Kind: state.EventInstanceKilled, Severity: state.SeverityError, Reason: "it ran out of memory while it was stopping"}),
		{
			Kind: state.EventStatementCanceled, Service: "migrate", Instance: "migrate-1",
			Reason: "a statement was canceled after waiting 2s (x-deploy.lock_wait) for a lock on notes in db",
		},
		{Kind: state.EventJobWaiting, Service: "migrate", Object: "db.12", Reason: "waiting for the backup of db to finish"},
		web(state.Event{Kind: state.EventInstanceUnhealthy, Reason: "connection refused"}),
		web(state.Event{Kind: state.EventInstanceHealthy, Duration: time.Minute}),
		web(state.Event{Kind: state.EventInstanceResized}),
		web(state.Event{Kind: state.EventInstanceResized, Reason: "it uses more memory than that"}),
		{Kind: state.EventCheckSuspected, Service: "web", Reason: "3 of 4 instances are unhealthy (web-1: connection refused)"},
		{
			Kind: state.EventCheckSuspected, Service: "web", Instance: "web-1",
			Reason: "30 of 30 requests within 10s failed, 0 of 200 at the others; it is not replaced: too few clients are affected",
		},
		{Kind: state.EventCheckRedirected, Service: "web", Reason: "/health: status 301", Severity: state.SeverityWarning},
		{Kind: state.EventCheckTrusted, Service: "web", Duration: time.Minute},
		web(state.Event{Kind: state.EventJobCompleted, Duration: 3 * time.Second}),
		{Kind: state.EventJobDue, Service: "migrate", By: "ann"},
		web(state.Event{Kind: state.EventInstanceLog, Detail: "listening | no such table"}),
		web(state.Event{Kind: state.EventSiteRejected, Reason: `unknown directive "proxy"`}),
		web(state.Event{Kind: state.EventSiteAccepted}),
		{Kind: state.EventNginxFailed, Host: "a", Reason: "open() /var/log/nginx/app.log failed (30: Read-only file system)"},
		{Kind: state.EventNginxRecovered, Host: "a", Duration: time.Minute},
		web(state.Event{Kind: state.EventOrphanRemoved, Object: "web-9 (3f2a9c1b7d4e)"}),
		{Kind: state.EventReleaseHealthy, Revision: 4, Duration: 9 * time.Second},
		{Kind: state.EventReleaseFailed, Revision: 4, Reason: "web-3 on a failed: exit code 1"},
		{Kind: state.EventReleasePaused, Revision: 4, Reason: "web-3 on a failed: exit code 1"},
		{Kind: state.EventReleaseResumed, Revision: 4, By: "a deploy by root"},
		{Kind: state.EventBackupSkipped, Revision: 4, Service: "db", Reason: "it is stopped"},
		{Kind: state.EventRollbackCanceled, Revision: 4, Previous: 3, Reason: "no instance of db is ready"},
		{Kind: state.EventRolledBack, Revision: 5, Previous: 3, Change: change},
		{Kind: state.EventCanaryStarted, Share: .1, Change: change},
		{Kind: state.EventCanaryPromoted, Revision: 5, Change: change},
		{Kind: state.EventCanaryAborted, Reason: "revision 5 came in between"},
		{Kind: state.EventCanaryFailed, Reason: "web-8 on a failed: exit code 1"},
		cert(state.Event{Kind: state.EventCertIssued, Expires: now.AddDate(0, 3, 0)}),
		cert(state.Event{Kind: state.EventCertRenewed, Expires: now.AddDate(0, 3, 0)}),
		{Kind: state.EventDomainsRemoved, Severity: state.SeverityWarning, Service: "web", Revision: 4, Count: 3},
		cert(state.Event{Kind: state.EventCertImported, Expires: now.AddDate(0, 3, 0)}),
		cert(state.Event{Kind: state.EventCertFailed, Challenge: "http-01", Reason: "404", Failures: 1, RetryIn: time.Minute}),
		cert(state.Event{
			Kind: state.EventCertFailed, Challenge: "http-01", Reason: "404",
			Asked: "b", Failures: 2, RetryIn: time.Hour, Expires: now.AddDate(0, 0, 20),
		}),
		cert(state.Event{
			Kind: state.EventCertFailed, Challenge: "dns-01", Reason: "no record",
			Failures: 2, RetryIn: time.Hour, Expires: now.Add(-time.Hour),
		}),
		db(state.Event{Kind: state.EventBackupDone, Duration: 3 * time.Second, Bytes: 81234, Rows: 1000}),
		db(state.Event{Kind: state.EventBackupPartial, Missing: map[string]string{"s3://bucket": "access denied", "/backups": "disk full"}}),
		db(state.Event{Kind: state.EventBackupFailed, Reason: "disk full", Failures: 1, RetryIn: time.Minute}),
		db(state.Event{Kind: state.EventRestoreTestPassed, Detail: "3 tables with 1000 rows"}),
		db(state.Event{Kind: state.EventRestoreTestFailed, Damaged: true, Reason: "checksum mismatch"}),
		db(state.Event{Kind: state.EventRestoreTestFailed, Damaged: true, Target: "/backups", Reason: "checksum mismatch"}),
		db(state.Event{Kind: state.EventRestoreTestFailed, Reason: "no space left on device"}),
		db(state.Event{Kind: state.EventPruneFailed, Reason: "access denied"}),
		db(state.Event{Kind: state.EventChainClosed, Reason: "its replication slot is gone"}),
		db(state.Event{Kind: state.EventWALGap, Detail: "0/3000000 to 0/4000000"}),
		db(state.Event{Kind: state.EventBaseBackup, Bytes: 81234}),
		db(state.Event{Kind: state.EventRestoreBegun, By: "root on a"}),
		db(state.Event{Kind: state.EventRestoreBegun, By: "root on a", Detail: "trusted"}),
		db(state.Event{Kind: state.EventRestored, Target: "database:copy", Detail: "3 tables with 1000 rows"}),
		db(state.Event{Kind: state.EventRestoreFailed, Reason: "access denied"}),
		{Kind: state.EventDataLeaving, Service: "db", Host: "b", From: "a", By: "root on a"},
		{Kind: state.EventDataLeaving, Service: "db", Host: "b", From: "a", By: "root on a", Object: "db-1"},
		{Kind: state.EventDataStops, Service: "db", Host: "b", From: "a", Duration: 4 * time.Second},
		{Kind: state.EventDataServes, Service: "db", Instance: "db-1", Host: "b", Duration: 3400 * time.Millisecond},
		{
			Kind: state.EventDataMoved, Service: "db", Host: "b", From: "a",
			Duration: 12300 * time.Millisecond, Detail: "1048576 bytes; a keeps the old copy in volume app_db",
		},
		{
			Kind: state.EventDataRecovered, Service: "db", Host: "b", From: "a",
			Duration: 12300 * time.Millisecond, Object: "db-1", Detail: "1000 rows in 3 tables",
		},
		{
			Kind: state.EventDataRecovered, Service: "db", Host: "b",
			Duration: 12300 * time.Millisecond, Object: "db-1", Detail: "1000 rows in 3 tables",
		},
		{Kind: state.EventDataStays, Service: "db", Host: "b", From: "a", Reason: "host b is lost"},
		{
			Kind: state.EventDataStays, Service: "db", Host: "b", From: "a",
			Object: "db-1", Reason: "host a is there, so its data of db stays in use",
		},
		{Kind: state.EventDataLeaving, Service: "cache", Host: "b", From: "a", By: "root on a", Empty: true},
		{Kind: state.EventDataRecovered, Service: "cache", Host: "b", From: "a", Empty: true},
		{Kind: state.EventDataStays, Service: "cache", Host: "b", From: "a", Empty: true, Reason: "host b is lost"},
		{
			Kind: state.EventDataSuperseded, Service: "db", Host: "a", Target: "b",
			Object: "db-1", Duration: time.Hour, Names: []string{"volume app_db"},
		},
		{Kind: state.EventDataSuperseded, Service: "cache", Host: "a", Target: "b", Empty: true, Names: []string{"volume app_cache"}},
		{Kind: state.EventAdoptionPending, Service: "web", Names: []string{"app_web_1", "app_web_2"}},
		{Kind: state.EventForeignGone, Service: "web"},
		{Kind: state.EventForeignIgnored, Service: "web", By: "root on a"},
		web(state.Event{Kind: state.EventContainerAdopted, Object: "app_web_1", By: "root on a"}),
		{Kind: state.EventAdoptionFinishing, Service: "web", By: "root on a"},
		{Kind: state.EventAdoptionFinished, Service: "web"},
		web(state.Event{Kind: state.EventContainerReturning, Object: "app_web_1", By: "root on a"}),
		web(state.Event{Kind: state.EventContainerReturning, Object: "app_web_1", Reason: "it did not become ready"}),
		web(state.Event{Kind: state.EventContainerReturned, Object: "app_web_1"}),
	}
}

func machineExamples() []state.Event {
	const name = "pool-c1-mjq3k2xa"
	return []state.Event{
		{Kind: state.EventMachineRequested, Host: name, Reason: "web needs more CPU"},
		{Kind: state.EventMachineCreated, Host: name},
		{Kind: state.EventMachineJoined, Host: name, Duration: 80 * time.Second},
		{Kind: state.EventMachineDraining, Host: name, Reason: "an operator requested it"},
		{Kind: state.EventMachineResumed, Host: name, Reason: "an operator requested it"},
		{Kind: state.EventMachineChecked, Host: name, Object: "image", Detail: "acme/web:1.4"},
		{Kind: state.EventMachineKept, Host: name, Duration: state.KeepMachineFor},
		{Kind: state.EventMachineFailed, Host: name, Reason: "out of stock", RetryIn: time.Minute},
		{Kind: state.EventMachineDeleting, Host: name, Reason: "the rehearsal is over"},
		{Kind: state.EventMachineDeleted, Host: name},
		{Kind: state.EventMachineDeleted, Host: name, Duration: time.Hour},
	}
}

func TestSentencesOfEvents(t *testing.T) {
	var got strings.Builder
	for _, e := range append(examples(), machineExamples()...) {
		e.At = now
		told := wording.Told(e)
		fmt.Fprintf(&got, "%-20s %-8s %s\n", e.Kind, told.Severity, told.Message)
	}
	const path = "testdata/events.txt"
	if *update {
		if err := os.WriteFile(path, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got.String()); diff != "" {
		t.Errorf("the sentences differ (-want +got); -update writes them:\n%s", diff)
	}
}

// TestEveryKindHasASentence reads the event kinds from the source of package
// state.
func TestEveryKindHasASentence(t *testing.T) {
	shown := map[string]bool{}
	for _, e := range append(examples(), machineExamples()...) {
		shown[string(e.Kind)] = true
	}
	file, err := parser.ParseFile(token.NewFileSet(), "../event.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	kinds := 0
	ast.Inspect(file, func(n ast.Node) bool {
		v, ok := n.(*ast.ValueSpec)
		if !ok || len(v.Values) != 1 || fmt.Sprint(v.Type) != "EventKind" {
			return true
		}
		kind, err := strconv.Unquote(v.Values[0].(*ast.BasicLit).Value)
		if err != nil {
			t.Fatal(err)
		}
		kinds++
		if !shown[kind] {
			t.Errorf("%s has no example", kind)
		}
		return true
	})
	if kinds < 50 {
		t.Errorf("found %d kinds in ../state/event.go", kinds)
	}
}

// An event of a version that stored no facts keeps its sentence.
func TestOldEventsKeepTheirSentence(t *testing.T) {
	old := state.Event{Kind: state.EventInstanceFailed, Instance: "web-1", Message: "web-1 failed: exit code 1; it is replaced at once"}
	if got := wording.Told(old); got.Message != old.Message || got.Severity != state.SeverityError {
		t.Errorf("got %s: %s", got.Severity, got.Message)
	}
}

package state_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
	"github.com/supervisord/supervisord/lbconfig"
)

const oneDay = 24 * time.Hour

// oneBackupTooMany returns a cluster that retains one backup and has two.
func oneBackupTooMany() *scene {
	s := statetest.New()
	s.DB.Backup = &state.Backup{Engine: "postgres", Keep: backup.Retention{Last: 1}}
	s.Older = s.Backup(1, 2*oneDay)
	s.Newer = s.Backup(2, oneDay)
	return s
}

// threeBases returns a cluster whose archive retains a day, and has base backups of 30, 28 and 26 hours.
func threeBases() *scene {
	s := statetest.New()
	s.Archive("c")
	s.DB.Backup.Continuous = &state.Continuous{Keep: oneDay, BaseEvery: 7 * oneDay}
	for _, hours := range []int{30, 28, 26} {
		s.Chain.Bases = append(s.Chain.Bases, state.BaseBackup{ID: fmt.Sprint(hours, "h"), Ended: s.Ago(time.Duration(hours) * time.Hour)})
	}
	return s
}

// expiries lists the expired backups, each with its hold if it has one.
func expiries(c state.Cluster) string {
	var all []string
	for _, e := range c.Expired("db", c.Time) {
		all = append(all, strings.TrimSuffix(e.ID+":"+string(e.Hold), ":"))
	}
	return fmt.Sprint(all)
}

func clockCorrected(s *scene) { s.Pruning = s.Pruning.Put("db", state.Pruning{Corrected: s.Time}) }

func stateCopied(s *scene) { s.Ledgers = s.Ledgers.Put("db", state.Ledger{Found: s.Time}) }

func TestBackupExpiresOnlyIfNothingNeedsIt(t *testing.T) {
	expect := statetest.Rules(t, oneBackupTooMany, func(s *scene) string { return expiries(s.Build()) })
	onC := func(s *scene) { s.Older.Host = "c" }
	local := func(s *scene) { s.Older.Copies = []string{"/backups"} }
	beforeDeploy := func(s *scene) { s.Older.Before = 2 }
	expect("a newer one exists", "[db-1]")
	expect("the newer one lacks a copy", "[]", func(s *scene) { s.Newer.Missing = map[string]string{"s3://second": "timeout"} })
	expect("the newer one is damaged", "[]", func(s *scene) { s.Newer.Damaged = "bad checksum" })
	expect("no other has usable rows", "[]", func(s *scene) {
		s.Older.Rows = 1
		s.Older.Missing = map[string]string{"s3://second": "timeout"}
		s.Newer.Rows = 1
		s.Newer.Damaged = "bad checksum"
	})
	expect("a rollback restores it", "[db-1:revision]", restorePending)
	expect("it is for the next deploy", "[db-1:revision]", beforeDeploy, func(s *scene) { s.Older.Began = s.Ago(30 * oneDay) })
	expect("it is for a deploy, but damaged", "[db-1]", beforeDeploy, func(s *scene) { s.Older.Damaged = "bad checksum" })
	expect("the data's host is removed", "[db-1:lost_host]", func(s *scene) { s.A = state.Host{} })
	expect("its only host is removed", "[db-1:lost_host]", onC, local, func(s *scene) { s.C = state.Host{} })
	expect("a lost host has put it in a bucket", "[db-1]", onC, loseC)
	expect("a wait does not hide a lasting hold", "[db-1:other_copy]", clockCorrected, stateCopied)
}

func TestBaseBackupExpiresOnlyIfNoRestoreNeedsIt(t *testing.T) {
	expect := statetest.Rules(t, threeBases, func(s *scene) string { return expiries(s.Build()) })
	local := func(s *scene) { s.Chain.Copies[0].Target = "/wal" }
	damaged := func(s *scene) { s.Chain.Bases[2].Damaged = true }
	closed := func(s *scene) { s.Chain.Closed = s.Time }
	recent := func(s *scene) { s.Chain.Bases = append(s.Chain.Bases, state.BaseBackup{ID: "new", Ended: s.Time}) }
	verified := func(s *scene) { s.Chain.Bases[0].Verified = true }
	failing := func(s *scene) { s.Archives = s.Archives.Put("db", state.Archive{Test: state.Streak{Count: 1}}) }
	short := func(s *scene) { s.Chain.Copies[0].Until = s.Ago(25 * time.Hour) }
	expect("the newest covers the window", "[28h 30h]")
	expect("no window", "[]", func(s *scene) { s.DB.Backup.Continuous.Keep = 0 })
	expect("the last of an open chain is unusable", "[30h]", damaged)
	expect("the last of a closed chain is unusable", "[26h 30h]", damaged, closed)
	expect("the start of the window is unusable", "[26h 30h]", damaged, recent)
	expect("the WAL has not reached the recent one", "[28h 30h]", recent, short)
	expect("an earlier chain ends before the window", "[26h 28h 30h]", short, closed, func(s *scene) {
		next := state.Chain{Copies: []state.ChainCopy{{Until: s.Time}}, Bases: []state.BaseBackup{{Ended: s.Time}}}
		s.Archives = s.Archives.Put("db", state.Archive{Chains: []state.Chain{next}})
	})
	expect("restore tests pass", "[28h 30h]", verified)
	expect("restore tests fail", "[28h]", verified, failing)
	expect("a tested one is damaged", "[28h]", verified, failing, func(s *scene) {
		s.Chain.Bases[1].Verified = true
		s.Chain.Bases[1].Damaged = true
	})
	expect("it is being removed", "[28h]", func(s *scene) { s.Chain.Bases[0].Expired = true })
	expect("it is absent", "[28h 30h:absence]", func(s *scene) { s.Chain.Bases[0].Absent = true })
	expect("it is in a directory", "[28h 30h]", local)
	expect("it is on a lost host", "[28h:lost_host", local, loseC)

	expect = statetest.Rules(t, threeBases, resultOf(state.CorrectTime{By: oneDay}, expiries))
	expect("the time jumps", "[28h:clock")
	expect("it jumps while a new chain is empty", "[28h:clock", func(s *scene) {
		s.Archives = s.Archives.Put("db", state.Archive{Chains: []state.Chain{{}}})
	})
}

func TestFormerRetentionAppliesForADayIfItRetainsMore(t *testing.T) {
	last := func(n int) state.Retention { return state.Retention{Keep: backup.Retention{Last: n}} }
	window := func(d time.Duration) state.Retention { return state.Retention{Window: d} }
	inTokyo := func(r state.Retention) state.Retention { return state.Retention{Keep: r.Keep, Timezone: "Asia/Tokyo"} }
	daily, all := state.Retention{Keep: backup.Retention{Daily: 7}}, state.Retention{}
	for name, c := range map[string]struct {
		deploys []state.Retention
		// former is nil if nothing waits.
		former *state.Retention
	}{
		"unchanged":               {[]state.Retention{daily, daily}, nil},
		"days of another zone":    {[]state.Retention{daily, inTokyo(daily)}, &daily},
		"a count in another zone": {[]state.Retention{last(3), inTokyo(last(3))}, nil},
		"no more limit":           {[]state.Retention{last(3), all}, nil},
		"shortened twice":         {[]state.Retention{all, last(3), last(2)}, &all},
		"reverted":                {[]state.Retention{last(3), last(2), last(3)}, nil},
		"a revert that shortens":  {[]state.Retention{last(3), daily, last(3)}, &daily},
		"a longer window":         {[]state.Retention{window(oneDay), window(2 * oneDay)}, nil},
		"a first window":          {[]state.Retention{all, window(oneDay)}, &all},
		"no more window":          {[]state.Retention{window(oneDay), all}, nil},
	} {
		s := threeBases()
		s.Older = s.Backup(1, oneDay)
		settings := func(r state.Retention) *state.Backup {
			return &state.Backup{Engine: "postgres", Keep: r.Keep, Timezone: r.Timezone, Continuous: &state.Continuous{Keep: r.Window}}
		}
		s.DB.Backup = settings(c.deploys[0])
		l := log{Cluster: s.Build(), index: s.Index, now: s.Time}
		for _, r := range c.deploys[1:] {
			s.DB.Backup = settings(r)
			s.Spec.Hash += "+"
			if err := l.apply(state.SetSpec{Base: l.Spec.Revision, Spec: s.Build().Spec})[0]; err != nil {
				t.Fatal(err)
			}
		}
		p, _ := l.Pruning.Get("db")
		if waits := !p.Shortened.IsZero(); waits != (c.former != nil) || (waits && p.Former != *c.former) {
			t.Errorf("%s: got %+v, want a wait for %+v", name, p, c.former)
		}
	}
}

func TestOperatorsAreWarnedOfHoldsThatEndAutomatically(t *testing.T) {
	for hold, want := range map[state.DeletionHold]bool{state.HeldByRetention: true, state.HeldByClock: true, state.HeldByDrop: false} {
		if hold.Waits() != want {
			t.Errorf("%s: Waits returns %t", hold, !want)
		}
	}
}

func TestDropIsMeasuredAgainstAnEarlierBackup(t *testing.T) {
	emptied := statetest.With(oneBackupTooMany, func(s *scene) { s.Older.Rows = 100 })
	expect := statetest.Rules(t, emptied, func(s *scene) string { return fmt.Sprint(s.Build().DropIn(s.Newer, true) != nil) })
	expect("the new backup is already recorded", "true")
	expect("x-backup was removed meanwhile", "false", func(s *scene) { s.DB.Backup = nil })
}

func TestCopyOfAnEndedMoveStaysIfItMayBeTheOnlyData(t *testing.T) {
	move := state.Task{ID: "db.80", Kind: state.TaskMove, Service: "db", Source: "a", Host: "c"}
	expect := statetest.Rules(t, statetest.New, func(s *scene) string { return string(s.Build().HoldOnCopy(move)) })
	expect("the move has failed", "")
	expect("the move has succeeded", "move", func(s *scene) { s.Home.Host = "c" })
	expect("the original is missing", "lost_host", func(s *scene) {
		original := state.Storage{Service: "db", Host: "a", Source: "data", Missing: "gone"}
		s.Storage = s.Storage.Put(original.Key(), original)
	})

	move.Kind = state.TaskRecover
	expect("a recovery has failed", "", loseA)
}

func TestFileStaysWhileARevisionStoresOrMountsIt(t *testing.T) {
	expect := statetest.Rules(t, statetest.New, func(s *scene) string { return string(s.Build().HoldOnFile("etc/app", "/shop/etc/app")) })
	mounted := func(s *scene) { s.Web.Container.Mounts = []state.Mount{{Type: "bind", Source: "/shop/etc"}} }
	expect("unused", "")
	expect("stored", "revision", func(s *scene) {
		s.Spec.Inputs = &state.Inputs{Files: []state.InputFile{{Name: "etc/app"}}}
	})
	expect("mounted", "revision", mounted)
	expect("a copy is mounted", "", mounted, func(s *scene) { s.Web.Container.Mounts[0].Copy.ID = "1" })
}

func TestIterationOverProjectsCanStopEarly(t *testing.T) {
	s := statetest.New()
	s.Web.Ingress = &lbconfig.Ingress{Hosts: []string{"shop.test"}, TLS: lbconfig.TLSAuto}
	s.Preview()
	s.Projects = s.Projects.Put("qa", s.Side)
	for want := 1; want <= 3; want++ {
		seen := 0
		for range s.Build().SecureHosts() {
			if seen++; seen == want {
				break
			}
		}
		if seen != want {
			t.Errorf("saw %d hostnames, want %d", seen, want)
		}
	}
}

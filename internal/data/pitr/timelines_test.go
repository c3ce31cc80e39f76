package pitr

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/state"
)

// standby starts a standby that holds the chain's slot and has all of the primary's WAL.
func (s *site) standby() *process {
	p := newProcess(s.t, s.primary.tools)
	p.tools.Run(p.program("pg_basebackup"), "-h", p.tools.Dir, "-p", s.primary.port, "-U", "boss", "-D", p.dir, "-R", "-N", "-c", "fast")
	p.start()
	s.archive()
	p.await("SELECT pg_last_wal_replay_lsn() >= '"+s.chain().Head().End.String()+"'", "t")
	// The tests' clients may not look into the data directory, so the disk counts as measured.
	holder := &slotKeeper{Archiver: s.archiver, service: "db", free: 1 << 40, measured: time.Now().Add(time.Hour)}
	must(s.t, holder.holdSlots(s.t.Context(), s.cluster, p.server()))
	return p
}

// replacePrimary continues the chain on a promoted standby.
func (s *site) replacePrimary(p *process) {
	s.primary.stop("immediate")
	s.primary = p
	_, err := (&slotKeeper{Archiver: s.archiver, service: "db"}).follow(s.t.Context(), s.cluster, p.server(), p.facts(), 1<<30)
	must(s.t, err)
	if why := BrokenBy(s.cluster, s.chain(), p.facts().Status, 1<<30); why != "" {
		s.t.Fatal(why)
	}
}

func TestRestoreAcrossTimelines(t *testing.T) {
	s := newSite(t, "wal_keep_size = 100MB", "max_slot_wal_keep_size = 1GB")
	s.cluster.Spec.Services["db"].Backup.Continuous.Buffer = 1 << 30
	insert := func(n string) time.Time { s.primary.sql("INSERT INTO t VALUES (" + n + ")"); return time.Now() }
	s.primary.sql("CREATE TABLE t (n int)")
	s.base()
	first := insert("1")

	// The archive is behind the promotion.
	next := s.standby()
	insert("2")
	next.await("SELECT count(*) FROM t", "2")
	next.sql("SELECT pg_promote(true, 300)")
	s.replacePrimary(next)
	second := insert("3")

	// The archive has several segments that the standby never got.
	next = s.standby()
	insert("4")
	next.await("SELECT count(*) FROM t", "4")
	next.sql("SELECT pg_promote(true, 300)")
	for range 3 {
		insert("-1")
		s.primary.sql("SELECT pg_switch_wal()")
	}
	between := time.Now()
	s.archive()
	must(t, s.spool().trim(s.chain().Head().End))
	s.replacePrimary(next)
	third := insert("5")
	s.archive()

	const rows = "SELECT n FROM t ORDER BY n"
	if a, _ := s.cluster.Archives.Get("db"); len(a.Chains) != 1 || len(s.chain().Timelines) != 2 || len(s.chain().Gaps) > 0 {
		t.Fatalf("the archive is %+v", a)
	}
	s.restores(first, state.Task{}, rows, "1")
	s.restores(second, state.Task{}, rows, "1 2 3")
	s.restores(between, s.byLocation(), rows, "1 2 3 4")
	s.restores(third, state.Task{}, rows, "1 2 3 4 5")

	// Retention removes the earlier timelines.
	s.base()
	insert("6")
	s.archive()
	old := []string{s.chain().Bases[0].ID}
	must(t, s.Propose(t.Context(), state.ExpireBases{Service: "db", Chain: testChain, Bases: old}))
	must(t, removeFrom(t.Context(), sink.NewDir(s.target), placeOf(s.cluster.ID, "db"), s.chain(), old))
	s.restores(time.Time{}, s.byLocation(), rows, "1 2 3 4 5 6")
}

func TestStandbyWithoutALimitHoldsNoSlot(t *testing.T) {
	s := newSite(t)
	s.cluster.Spec.Services["db"].Backup.Continuous.Buffer = 1 << 30
	if slots := s.standby().facts().Slots; len(slots) > 0 {
		t.Errorf("the standby has the slots %+v", slots)
	}
}

package dump_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
)

const (
	olderCopy = dump.RestorePrefix + "1"
	newerCopy = dump.RestorePrefix + "2"
)

func TestSwapAcceptsAnyName(t *testing.T) {
	for _, name := range []string{"postgres", "mariadb"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := shops()[name](t)
			s.set(1)
			restored := s.read()
			e := s.engine(t)
			b := take(t, e)
			for range 2 {
				s.set(2)
				b.load(t, e, "staged")
				b.swap(t, e, "staged")
				same(t, "after the swap", restored, s.read())
				must(t, dump.RunSQL(t.Context(), e, "DROP DATABASE shop_before_staged; DROP DATABASE blog_before_staged;"))
			}
		})
	}
}

func TestLateDropLeavesANewerRestoreAlone(t *testing.T) {
	t.Parallel()
	s := mariadbShop(t)
	s.set(1)
	older := take(t, s.engine(t))
	s.set(2)
	restored := s.read()
	newer := take(t, s.engine(t))
	older.load(t, s.engine(t), olderCopy)
	s.interrupt(t, older, olderCopy, "`moved` */;")
	newer.load(t, s.engine(t), newerCopy)
	newer.swap(t, s.engine(t), newerCopy)
	same(t, "after the newer swap", restored, s.read())
	must(t, s.engine(t).Drop(t.Context(), olderCopy))
	same(t, "after the drop", restored, s.read())
}

func TestDropKeepsTheOperatorsReadOnly(t *testing.T) {
	for cut, restart := range map[string]bool{"CALL svd_event();;": false, "`moved` */;": true} {
		t.Run(map[bool]string{false: "reset", true: "restart"}[restart], func(t *testing.T) {
			t.Parallel()
			s := mariadbShop(t)
			s.set(1)
			b := take(t, s.engine(t))
			b.load(t, s.engine(t), olderCopy)
			s.interrupt(t, b, olderCopy, cut)
			if restart {
				// The server's start time has whole seconds.
				time.Sleep(time.Second)
				s.crash(t)
			}
			mySQL(s.db, "SET GLOBAL read_only = ON")
			must(t, s.engine(t).Drop(t.Context(), olderCopy))
			same(t, "read_only", "1", mySQL(s.db, "SELECT CONCAT(@@read_only) IN ('1', 'ON')"))
		})
	}
}

func TestDropPromotesOnlyItsOwnReplica(t *testing.T) {
	t.Parallel()
	s := redisShop(t)
	s.set(1)
	before := s.read()
	e := s.engine(t)
	b := take(t, e)
	b.load(t, e, olderCopy)
	b.load(t, e, newerCopy)
	redisCLI(s.db, "CONFIG", "SET", "replica-serve-stale-data", "no")
	s.interrupt(t, b, olderCopy, s.cuts[0])
	must(t, e.Ready(t.Context()))
	must(t, e.Drop(t.Context(), olderCopy))
	same(t, "after the drop", before, s.read())

	// Port 0 cannot reach a server.
	redisCLI(s.db, "REPLICAOF", "127.0.0.1", "0")
	must(t, e.Drop(t.Context(), newerCopy))
	wantError(t, e.CheckRestore(t.Context(), b.content), dump.ErrReplica, "replica")
}

func (s shop) strict(t *testing.T) dump.Engine {
	e, err := dump.New(dump.Options{Engine: s.name, Strict: true}, dump.Host{Env: s.db.Env})
	must(t, err)
	return e
}

func TestStrictSwapReportsMissingKeys(t *testing.T) {
	t.Parallel()
	s := redisShop(t)
	s.set(1)
	b := take(t, s.engine(t))
	b.content.Tables[0].Rows = 5
	b.content.Tables[0].Uncounted = false
	_, err := s.engine(t).Load(t.Context(), bytes.NewReader(b.data), b.content, olderCopy)
	must(t, err)
	_, err = s.strict(t).Swap(t.Context(), olderCopy, b.content)
	wantError(t, err, dump.ErrIncomplete, "db0")
	wantError(t, err, dump.ErrMismatch, "db0")
	b.swap(t, s.engine(t), olderCopy)
}

func TestStrictSwapReportsMissingViews(t *testing.T) {
	t.Parallel()
	s := mariadbShop(t)
	mySQL(s.db, "CREATE VIEW posts AS SELECT n FROM blog.t")
	b := take(t, s.engine(t))
	var err error
	b.content, err = b.content.Select("shop")
	must(t, err)
	b.load(t, s.engine(t), olderCopy)
	mySQL(s.db, "DROP TABLE blog.t")
	_, err = s.strict(t).Swap(t.Context(), olderCopy, b.content)
	wantError(t, err, dump.ErrIncomplete, "a view of shop")
	b.swap(t, s.engine(t), olderCopy)
}

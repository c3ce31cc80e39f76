//go:build hosts

package hosts_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// yearRestores returns each kind of restore. The restore to another service follows every step.
func yearRestores() []yearKind {
	return []yearKind{
		{"restore-moment", 1, false, (*yearStep).restoreMoment},
		{"restore-dump", 1, false, func(s *yearStep) { s.restoreBackup(s.db) }},
		{"restore-cache", 1, true, func(s *yearStep) { s.restoreBackup(s.cache) }},
		{"restore-uploads", 1, true, func(s *yearStep) { s.restoreBackup(s.uploads) }},
		{"restore-to-database", 1, false, (*yearStep).restoreToDatabase},
		{"restore-to-volume", 1, true, (*yearStep).restoreToVolume},
		{"restore-test", 1, false, func(s *yearStep) { s.operate("backup", "verify", "db", "--at", "latest") }},
		{"rollback-with-data", 1, false, (*yearStep).rollBackWithData},
		{"recover", 1, false, (*yearStep).recoverData},
		{"rebuild", 1, false, (*yearStep).rebuild},
	}
}

// backUp takes a backup and returns it.
func (s *yearStep) backUp(l *ledger) (b api.Backup) {
	s.Helper()
	start := time.Now()
	s.operate("backup", "now", l.service)
	return s.backupAfter(l, start)
}

// backupAfter returns the first backup that ended after a time.
func (s *yearStep) backupAfter(l *ledger, start time.Time) (b api.Backup) {
	s.Helper()
	s.until("the backup is listed", func(context.Context) error {
		all := slices.DeleteFunc(s.backups(l.service), func(b api.Backup) bool { return b.Ended.Before(start) })
		if len(all) == 0 {
			return errors.New("not yet")
		}
		b = slices.MinFunc(all, func(a, b api.Backup) int { return a.Ended.Compare(b.Ended) })
		return nil
	})
	return b
}

// replaced checks that a service has its data from a time between from and to, and gives up the
// later writes. The replacement started at start and has just ended.
func (s *yearStep) replaced(l *ledger, start, from, to time.Time) {
	s.Helper()
	s.replacedUntil(l, start, time.Now(), from, to)
}

func (s *yearStep) replacedUntil(l *ledger, start, end, from, to time.Time) {
	s.Helper()
	if l == s.db {
		// This also checks that the command returned only when the database served.
		s.resetPassword()
	}
	_, found := s.read(l, end)
	if err := l.judge(found, from, to, start); err != nil {
		s.Errorf("RESTORE: %v", err)
	}
	l.rewound(start, end, found)
}

func (s *yearStep) restoreMoment() {
	at, start := s.randomMoment(true), time.Now()
	s.announce("db")
	out, err := attempt(s.Context(), s.pick(s.Hosts), "backup", "restore", "db", "--at", at.UTC().Format(time.RFC3339Nano), "--yes")
	s.note("restored db to %s: %s", clockTime(at), strings.TrimSpace(out))
	s.must(err)
	if strings.Contains(out, "supervisord run-job migrate") {
		// The moment is before the last migration.
		s.operate("run-job", "migrate")
	}
	s.replaced(s.db, start, at, at)
}

// awaitWrite waits for a write that a restore will have to remove.
func (s *yearStep) awaitWrite(l *ledger) {
	s.Helper()
	start := time.Now()
	s.until("a later write", func(context.Context) error { return l.works(s.Hosts[0], start) })
}

func (s *yearStep) restoreBackup(l *ledger) {
	b := s.backUp(l)
	s.awaitWrite(l)
	start := time.Now()
	s.announce(l.service)
	s.operate("backup", "restore", b.ID, "--yes")
	s.replaced(l, start, b.Began, b.Ended)
	if l == s.db {
		s.dropDatabases()
	}
}

// dropDatabases drops the databases that restores have created or kept.
func (s *yearStep) dropDatabases() {
	s.Helper()
	start := time.Now()
	for name := range strings.FieldsSeq(s.sql("SELECT datname FROM pg_database WHERE datname ~ '_before_|^look'")) {
		s.sql(fmt.Sprintf("DROP DATABASE %q WITH (FORCE)", name))
	}
	s.dropping = append(s.dropping, [2]time.Time{start, time.Now()})
}

// holds checks that a list of IDs is the content of a backup.
func (s *yearStep) holds(l *ledger, b api.Backup, ids string) {
	s.Helper()
	found, err := parseIDs(ids)
	if err == nil {
		err = l.judge(found, b.Began, b.Ended, time.Time{})
	}
	if err != nil {
		s.Errorf("RESTORE: %v", err)
	}
}

func (s *yearStep) restoreToDatabase() {
	s.dropDatabases()
	b := s.backUp(s.db)
	s.operate("backup", "restore", b.ID, "--to", "database:look", "--only", "shop", "--yes")
	ids, err := psql(s.Context(), s.home("db"), "db", "look", "SELECT id FROM sales")
	s.must(err)
	s.holds(s.db, b, ids)
	s.dropDatabases()
}

func (s *yearStep) restoreToVolume() {
	b := s.backUp(s.uploads)
	s.operate("backup", "restore", b.ID, "--to", "volume:look", "--yes")
	const list = `ls /var/lib/docker/volumes/look/_data | grep -v partial; docker volume rm look >/dev/null`
	s.holds(s.uploads, b, s.exec(s.home("uploads"), "sh", "-ec", list))
}

func (s *yearStep) rollBackWithData() {
	before, p := s.recordRevision(), s.project
	p.app++
	_, err := s.release(p)
	s.must(err)
	b := slices.MaxFunc(slices.DeleteFunc(s.backups("db"), func(b api.Backup) bool { return b.Before == 0 }),
		func(a, b api.Backup) int { return a.Ended.Compare(b.Ended) })
	start := time.Now()
	s.announce("db")
	s.operate("rollback", fmt.Sprint(before), "--with-data", "--yes")
	s.replaced(s.db, start, b.Began, b.Ended)
	s.dropDatabases()
}

// recoverData loses the host of a service without a standby, and restores its services elsewhere.
func (s *yearStep) recoverData() {
	gone := s.home([]string{"cache", "uploads"}[s.rand.IntN(2)])
	other, services := s.pick(s.without(gone)), s.dataOn(gone)
	lost := slices.DeleteFunc([]*ledger{s.cache, s.uploads}, func(l *ledger) bool { return !slices.Contains(services, l.service) })
	taken := map[*ledger]api.Backup{}
	for _, l := range lost {
		for _, h := range s.without(gone) {
			s.exec(h, "docker", "volume", "rm", "--force", "shop_"+l.service)
		}
		taken[l] = s.backUp(l)
	}
	s.affects(gone)
	start := time.Now()
	s.must(gone.Kill(s.Context()))
	defer func() { s.must(gone.PowerOn(s.Context())) }()
	s.awaitReport(other, problems.HostLost)
	for _, l := range lost {
		s.operateOn(other, "data", "recover", l.service, "--yes")
		// A scheduled backup may be newer.
		s.replaced(l, start, taken[l].Began, start)
	}
}

// rebuild loses every host, and restores the project from the bucket with one command.
func (s *yearStep) rebuild() {
	from := map[*ledger]time.Time{s.cache: s.backUp(s.cache).Began, s.uploads: s.backUp(s.uploads).Began}
	// The archive must have the current password.
	s.until("the archive reaches this step", func(context.Context) error {
		windows := yearQuery(s, getDatabases).Continuous[0].Windows
		if from[s.db] = windows[len(windows)-1].To; from[s.db].Before(s.start) {
			return errors.New("not yet")
		}
		return nil
	})
	location := "s3://shop/prod/" + yearQuery(s, (*api.Client).Status).Cluster
	key := strings.TrimSpace(s.exec(s.Hosts[0], "supervisord", "backup", "key"))
	s.announce("app", "db", "cache", "uploads")
	s.onAll(func(ctx context.Context, h *hosts.Host) error {
		_, err := h.Exec(ctx, "systemctl", "disable", "supervisord")
		return err
	})
	start := time.Now()
	s.onAll(replaceHost)
	lost, first := time.Now(), s.Hosts[0]
	s.formCluster()
	s.must(first.Write(s.Context(), "/root/docker-compose.prod.yml", s.text(s.project)))
	if out := s.operateOn(first, "backup", "list", "s3://shop/prod"); !strings.Contains(out, location+"/db") {
		s.Errorf("RESTORE: the list lacks %s/db", location)
	}
	s.operateOn(first, "up", "--restore-from", location, "--signed-by", key)
	end := time.Now()
	for _, l := range s.ledgers {
		s.replacedUntil(l, start, end, from[l], lost)
	}
	s.recordRevision()
}

// replaceHost leaves a host with only its images, the binary and the keys of the backups.
func replaceHost(ctx context.Context, h *hosts.Host) error {
	const wipe = `docker ps -aq | xargs -r docker rm -fv; docker volume ls -q | xargs -r docker volume rm; docker network prune -f
rm -rf /var/lib/supervisord /etc/nginx/supervisord.d/* ` + yearFile + `
/root/supervisord install; systemctl restart nginx`
	err := h.Kill(ctx)
	if err == nil {
		err = h.PowerOn(ctx)
	}
	if err == nil {
		_, err = h.Exec(ctx, "sh", "-ec", wipe)
	}
	return err
}

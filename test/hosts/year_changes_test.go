//go:build hosts

package hosts_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/supervisor/api"
)

// yearChanges returns the planned changes.
func yearChanges() []yearKind {
	return []yearKind{
		{"deploy-app", 2, true, (*yearStep).deployApp},
		{"deploy-broken-app", 1, true, func(s *yearStep) { s.deployBroken(s.project) }},
		{"rollback-app", 1, true, func(s *yearStep) {
			s.rollBack(func(p yearProject) bool { return p.app != s.project.app && p.sameDatabase(s.project) }, s.deployApp)
		}},
		{"scale-app", 1, true, (*yearStep).scaleApp},
		{"deploy-db", 1, true, (*yearStep).deployDatabase},
		{"rollback-db", 1, true, func(s *yearStep) {
			s.rollBack(func(p yearProject) bool { return p.password == s.project.password && !p.sameDatabase(s.project) }, s.deployDatabase)
		}},
		{"parameter", 1, true, func(s *yearStep) { s.deploy(s.withOtherLimit()) }},
		{"broken-parameter", 1, true, func(s *yearStep) {
			p := s.project
			p.connections += 50
			s.deployBroken(p)
		}},
		{"alter-system", 1, true, (*yearStep).alterSystem},
		{"password", 1, true, (*yearStep).changePassword},
		{"switch", 2, false, (*yearStep).switchPrimary},
		{"drain", 1, false, (*yearStep).drainHost},
		{"move-db", 1, false, func(s *yearStep) { s.moveData("db") }},
		{"move-cache", 1, true, func(s *yearStep) { s.moveData("cache") }},
		{"move-uploads", 1, true, func(s *yearStep) { s.moveData("uploads") }},
	}
}

func (p yearProject) sameDatabase(q yearProject) bool {
	return p.db == q.db && p.connections == q.connections && p.password == q.password
}

// release deploys a project from a random host.
func (s *yearStep) release(p yearProject, flags ...string) (string, error) {
	s.Helper()
	if !p.sameDatabase(s.project) {
		s.announce("db")
	}
	const next = "/etc/supervisord/next.yml"
	h := s.pick(s.Hosts)
	s.must(h.Write(s.Context(), next, s.text(p)))
	s.note("%s: deploy %+v", h.Name, p)
	out, err := attempt(s.Context(), h, append([]string{"deploy", "-f", next}, flags...)...)
	s.note("%s", strings.TrimSpace(out))
	return out, err
}

func (s *yearStep) deploy(p yearProject) {
	s.Helper()
	_, err := s.release(p, "--no-backup")
	s.must(err)
	s.project = p
	s.recordRevision()
}

// recordRevision notes that the active revision is healthy, and returns it.
func (s *yearStep) recordRevision() (newest uint64) {
	s.Helper()
	for _, h := range s.Hosts {
		st, err := s.daemons[h].Status(s.Context())
		s.must(err)
		newest = max(newest, st.Spec.Revision)
	}
	s.healthyRevisions[newest] = s.project
	return newest
}

func (s *yearStep) deployApp() {
	p := s.project
	p.app++
	s.deploy(p)
}

func (s *yearStep) deployDatabase() {
	p := s.project
	p.db++
	s.deploy(p)
}

// deployBroken deploys a project with a migration that fails.
func (s *yearStep) deployBroken(p yearProject) {
	p.migration = "broken"
	if out, err := s.release(p, "--no-backup"); err == nil || !strings.Contains(out, "rolled back") {
		s.Errorf("the release was not rolled back: %v", err)
	}
}

// rollBack returns to a recent revision that suits. If there is none, change creates one.
func (s *yearStep) rollBack(suits func(yearProject) bool, change func()) {
	const retained = 8
	newest := s.recordRevision()
	for _, revision := range slices.Backward(slices.Sorted(maps.Keys(s.healthyRevisions))) {
		if p := s.healthyRevisions[revision]; suits(p) && revision+retained > newest {
			if !p.sameDatabase(s.project) {
				s.announce("db")
			}
			s.operate("rollback", fmt.Sprint(revision))
			s.project = p
			s.recordRevision()
			return
		}
	}
	change()
	s.rollBack(suits, s.FailNow)
}

func (s *yearStep) scaleApp() {
	s.operate("scale", "app", "4")
	s.until("four instances serve", func(context.Context) error {
		if why := s.serves(s.Hosts[0], "app", 4)(); why != "" {
			return fmt.Errorf("%s", why)
		}
		return nil
	})
	s.operate("scale", "app", "auto")
}

// withOtherLimit raises or lowers a setting that the standby needs at least as high as the primary.
func (s *yearStep) withOtherLimit() yearProject {
	p := s.project
	for p.connections == s.project.connections {
		p.connections = 60 + 20*s.rand.IntN(6)
	}
	return p
}

// alterSystem changes another such setting, on the primary only.
func (s *yearStep) alterSystem() {
	s.sql(fmt.Sprintf("ALTER SYSTEM SET max_locks_per_transaction = %d", 65+s.rand.IntN(64)))
	s.announce("db")
	s.operate("restart", "db")
}

func (s *yearStep) changePassword() {
	p := s.project
	p.password++
	s.sql(fmt.Sprintf("ALTER ROLE postgres PASSWORD '%s'", p.secret()))
	s.deploy(p)
}

// resetPassword sets the project's password, which a restore may have taken back.
func (s *yearStep) resetPassword() {
	s.Helper()
	s.sql(fmt.Sprintf("ALTER ROLE postgres PASSWORD '%s'", s.project.secret()))
}

func (s *yearStep) switchPrimary() {
	_, standby, _ := s.pair()
	s.announce("db")
	s.operate("data", "switch", "db")
	if out, err := psql(s.Context(), standby, "db", "shop", inRecovery); err != nil || out != "f" {
		s.Errorf("after the command, the new primary is in recovery: %q, %v", out, err)
	}
}

func (s *yearStep) drainHost() {
	h := s.pick(s.Hosts)
	if s.home("db") == h {
		s.announce("db")
	}
	defer s.operate("hosts", "resume", h.Name)
	s.operate("hosts", "drain", h.Name, "--wait")
}

func (s *yearStep) moveData(service string) {
	to := s.pick(s.without(s.home(service)))
	if service == "db" {
		_, _, to = s.pair()
	}
	// The destination may have an old copy.
	s.exec(to, "docker", "volume", "rm", "--force", "shop_"+service)
	s.announce(service)
	s.operate("data", "move", service, "--to", to.Name)
	s.until("the status has the new host", func(context.Context) error {
		if h := s.home(service); h != to {
			return fmt.Errorf("%s is on %s", service, h.Name)
		}
		return nil
	})
}

func (s *yearStep) backups(service string) []api.Backup {
	s.Helper()
	return yearQuery(s, func(c *api.Client, ctx context.Context) (api.Backups, error) { return c.Backups(ctx, service) }).Backups
}

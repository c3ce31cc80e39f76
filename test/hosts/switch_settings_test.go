//go:build hosts

package hosts_test

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// TestSwitchCarriesSettings checks what a switch retains, and that only an operator makes a switch that loses data.
func TestSwitchCarriesSettings(t *testing.T) {
	testenv.Full(t)
	p := startPair(t)
	primary, _, third := p.settle()
	p.awaitQuery(third, "db", "CREATE UNLOGGED TABLE IF NOT EXISTS carts (id int)", "")
	p.awaitQuery(third, "db", "ALTER SYSTEM SET work_mem = '9MB'", "")
	p.awaitQuery(third, "db-ro", inRecovery+", current_setting('work_mem')", "t|9MB")
	warns := func(command string) string {
		if !strings.Contains(p.exec(third, "sh", "-c", "supervisord "+command+" 2>&1"), ".public.carts") {
			return command + " does not name the unlogged table"
		}
		return ""
	}
	p.poll("the warnings", func() string { return warns("databases") })

	p.awaitQuery(third, "db", "ALTER SYSTEM SET work_mem = '11MB'", "")
	p.awaitQuery(third, "db", "INSERT INTO carts VALUES (1)", "")
	if out := p.exec(third, "sh", "-c", "supervisord hosts drain --wait "+primary.Name+" 2>&1"); !strings.Contains(out, "unlogged tables") {
		t.Errorf("the drain does not name what stays:\n%s", out)
	}
	p.awaitQuery(third, "db", "SELECT count(*) FROM carts", "1")
	if why := warns("data switch --force db"); why != "" {
		t.Error(why)
	}
	p.awaitQuery(third, "db", "SELECT count(*), current_setting('work_mem') FROM carts", "0|11MB")
	p.awaitQuery(third, "db", "ALTER SYSTEM RESET work_mem", "")
	p.exec(third, "supervisord", "hosts", "resume", primary.Name)
	p.awaitQuery(third, "db-ro", inRecovery+", current_setting('work_mem')", "t|4MB")
	p.settle()
	p.verify()
}

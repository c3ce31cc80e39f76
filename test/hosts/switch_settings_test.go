//go:build hosts

package hosts_test

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testenv"
)

// TestSwitchCarriesSettings checks what a switch retains, and that the commands name what it loses.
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
	p.poll("the warnings", func() string { return warns("databases") + warns("hosts maintain --dry-run") })

	p.awaitQuery(third, "db", "ALTER SYSTEM SET work_mem = '11MB'", "")
	if why := warns("hosts drain --wait " + primary.Name); why != "" {
		t.Error(why)
	}
	p.awaitQuery(third, "db", "SELECT count(*), current_setting('work_mem') FROM carts", "0|11MB")
	p.awaitQuery(third, "db", "ALTER SYSTEM RESET work_mem", "")
	p.exec(third, "supervisord", "hosts", "resume", primary.Name)
	p.awaitQuery(third, "db-ro", inRecovery+", current_setting('work_mem')", "t|4MB")
	p.settle()
	p.verify()
}

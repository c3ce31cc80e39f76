package e2e_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// fileDamage is a script that runs in a database's volume, and a part of what status then says.
type fileDamage struct{ name, script, status string }

func fileDamages(engine string) []fileDamage {
	const overwrite = " dd conv=notrunc status=none bs=4096 count=4 of="
	missing := fileDamage{"missing", "find . -mindepth 1 -delete", "empty"}
	return map[string][]fileDamage{
		"postgres": {
			{"damaged", "yes |" + overwrite + "global/pg_control", "FATAL"},
			{"another version", "echo 9.6 >PG_VERSION", "incompatible with server"},
			missing,
		},
		"mariadb": {
			{"damaged", "yes |" + overwrite + "ibdata1", "[ERROR] InnoDB"},
			{"another version", "printf Next |" + overwrite + "ib_logfile0", "[ERROR] InnoDB"},
			missing,
		},
		"redis": {
			{"damaged", "head -c 4096 /dev/zero >>$(ls appendonlydir/*.incr.aof)", "Bad file format"},
			{"another version", "printf REDIS9999 |" + overwrite + "$(ls appendonlydir/*.base.rdb)", "RDB format version"},
			missing,
		},
	}[engine]
}

func TestRestoreWithoutWorkingDatabase(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	binary, _ := build(t)
	for _, engine := range orderEngines() {
		t.Run(engine.name, func(t *testing.T) {
			t.Parallel()
			s := orderShop{site: newSite(t, binary, "1s"), engine: engine, rows: 1000}
			const file = "services:\n  %s: {image: %q, %s, volumes: [\"data:%s\"], x-backup: {to: [%s], verify: never}}\nvolumes: {data: {}}\n"
			if err := s.WriteCompose(fmt.Sprintf(file, s.database(), engine.image(t), engine.keys, engine.directory, filepath.Join(s.Dir, "backups"))); err != nil {
				t.Fatal(err)
			}
			if err := s.Start(s.ctx); err != nil {
				t.Fatal(err)
			}
			s.query(engine.migrations[0], "TABLE")
			s.succeeds("backup", "now", s.database())
			for _, damage := range fileDamages(engine.name) {
				s.restoresAfter(damage)
			}
		})
	}
}

// mountSource returns the directory on the host that an instance mounts at a target.
func (s *site) mountSource(i state.Instance, target string) string {
	s.t.Helper()
	const source = `{{range .Mounts}}{{if eq .Destination %q}}{{.Source}}{{end}}{{end}}`
	dir, err := rig.Docker(s.ctx, "inspect", "--format", fmt.Sprintf(source, target), i.Container)
	if err != nil || dir == "" {
		s.t.Fatalf("find the volume of %s: %v", i.Name, err)
	}
	return dir
}

// restoresAfter damages the files of the database, and follows the advice of status.
func (s orderShop) restoresAfter(damage fileDamage) {
	s.t.Helper()
	dir := s.mountSource(s.soleInstance(s.database(), state.Ready), s.engine.directory)
	s.succeeds("stop", s.database())
	script := exec.CommandContext(s.ctx, "sh", "-ec", damage.script)
	script.Dir = dir
	if out, err := script.CombinedOutput(); err != nil {
		s.t.Fatalf("%s: %v: %s", damage.name, err, out)
	}
	s.succeeds("start", s.database(), "--detach")
	s.eventually(damage.name+": status has the cause and the command", func() string {
		out, _ := s.command("", "status")
		if line := strings.Join(strings.Fields(out), " "); strings.Contains(line, damage.status) && strings.Contains(line, "supervisord backup restore") {
			return ""
		}
		return out
	})
	out := s.succeeds("backup", "restore", s.database(), "--at", "latest", "--yes", "--again")
	s.t.Logf("%s: %s", damage.name, out)
	if got := s.count("items"); got != s.rows || !strings.Contains(out, "the previous data is kept in volume") {
		s.t.Errorf("%s: %d of %d rows are back:\n%s", damage.name, got, s.rows, out)
	}
}

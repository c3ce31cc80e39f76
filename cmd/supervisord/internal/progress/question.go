package progress

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// RestoreQuestion returns the confirmation prompt that describes what a restore
// will do.
func RestoreQuestion(b api.Backup, to string) string {
	what := fmt.Sprintf("%s is a backup of %s taken at %s: %s", b.ID, b.Service, console.Stamp(b.Began), Contents(b))
	if failure := cmp.Or(b.Damaged, b.TestError); failure != "" {
		what += "; its last restore test failed: " + failure
	} else if !b.Restorable {
		what += "; it has not been verified"
	}
	replaces := ".\nThe restore replaces the database of %s and closes its connections. Data written since the backup will no longer be in use"
	if b.Engine == "redis" {
		replaces = ".\nThe restore replaces all keys of %s. Data written since the backup will be lost.\nRedis rejects writes with a READONLY error while it loads the restored data"
	}
	replaces += ".\nIf its server cannot load the backup, all of its files are replaced, and the current ones are kept aside"
	if state.IsStorageEngine(b.Engine) {
		replaces = ".\nThe restore replaces the volumes of %s, and briefly stops every service that mounts them.\nData written since the backup is kept aside and will no longer be in use"
	}
	switch service, isService := strings.CutPrefix(to, "service:"); {
	case to == "":
		what += fmt.Sprintf(replaces, b.Service)
		if len(b.SharedWith) > 0 {
			what += ".\nThis also takes back the data that " + strings.Join(b.SharedWith, ", ") + " stores there"
		}
	case isService:
		what += fmt.Sprintf(replaces, service)
	case state.IsStorageEngine(b.Engine):
		what += fmt.Sprintf(".\nIt will be restored to %s. The live data is not changed", to)
	default:
		what += fmt.Sprintf(".\nIt will be restored to %s. The live database is not changed", to)
	}
	return what + "."
}

// Contents summarizes what a backup contains.
func Contents(b api.Backup) string {
	switch {
	case state.IsFilesEngine(b.Engine):
		return console.Counted(int(b.Rows), "file") + " in " + console.Counted(b.Tables, "volume")
	case b.Engine == state.EngineCommand:
		return "a dump of " + console.Bytes(b.DumpSize)
	}
	return console.Counted(int(b.Rows), "row") + " in " + console.Counted(b.Tables, "table")
}

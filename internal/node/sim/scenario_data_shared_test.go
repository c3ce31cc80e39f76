package sim

import "time"

// sharedStorageScenarios returns the backups, restores and recoveries of storage that several services mount.
func sharedStorageScenarios() map[string]scenario {
	nested := withFileBackup(dataProject(map[string]string{"files": "[/srv/files:/data]", "db": "[/srv/files/db:" + postgresDirectory + "]"}))
	reader := withFileBackup(dataProject(map[string]string{"files": "[/srv/files/new:/data]", "thumbs": `["/srv/files:/in:ro"]`}))
	writers := withFileBackup(dataProject(map[string]string{"files": "[data:/data]", "thumbs": "[data:/in, /srv/thumbs:/out]"}))
	backUp := step{action: "backup", service: "files"}
	interrupted := step{action: "recover", service: "files", n: onlyFirstService, lasts: 10 * time.Second}
	return map[string]scenario{
		"shared storage vanishes before a backup": inTurn(1, nested,
			step{action: "unmount", service: "db", n: 1, lasts: time.Minute}, step{action: "backup", service: "files", after: time.Millisecond}),
		"shared storage is restored below a reader":              withLargeData(inTurn(1, reader, backUp, step{action: "restore", service: "files"})),
		"shared storage returns during a recovery":               inTurn(3, writers, backUp, interrupted),
		"shared storage of a database returns during a recovery": inTurn(3, nested, backUp, interrupted),
	}
}

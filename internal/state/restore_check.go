package state

import (
	"strconv"
	"strings"
)

// restoreCheckPrefix starts the Task.To of a restore that only checks its backup.
const restoreCheckPrefix = "check:"

// RestoreCheck returns the Task.To of a restore that changes nothing. The task succeeds if the backup
// is intact and fits its service in the given revision.
func RestoreCheck(revision uint64) string {
	return restoreCheckPrefix + strconv.FormatUint(revision, 10)
}

// ParseRestoreCheck is the inverse of RestoreCheck. It reports false for any other Task.To.
func ParseRestoreCheck(to string) (revision uint64, ok bool) {
	number, ok := strings.CutPrefix(to, restoreCheckPrefix)
	revision, err := strconv.ParseUint(number, 10, 64)
	return revision, ok && err == nil
}

func isRestoreCheck(to string) bool {
	_, ok := ParseRestoreCheck(to)
	return ok
}

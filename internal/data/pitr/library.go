package pitr

import (
	"encoding/json"
	"fmt"

	"github.com/supervisord/supervisord/backup"
)

// libraryExpression is the server's C library, from the platform that it was built for. It is NULL if
// the platform names none.
const libraryExpression = `replace(substring(version() from '-linux-(gnu|musl)'), 'gnu', 'glibc')`

// libraryIn returns the C library of the server that a base backup was taken from, or "" if it is unknown.
func libraryIn(m backup.Manifest) (string, error) {
	var l label
	if err := json.Unmarshal([]byte(m.Content.Settings[labelKey]), &l); err != nil {
		return "", fmt.Errorf("read the label of %s: %w", m.ID, err)
	}
	return l.Library, nil
}

// checkLibrary rejects a server that sorts text differently than the server that wrote the indexes.
// Unlike another major version, such a server starts on the files.
func checkLibrary(got outcome, job replayJob) error {
	if job.library == "" || got.Library == "" || job.library == got.Library || !got.Localized {
		return nil
	}
	return fmt.Errorf("%s was written with the C library %s, and its text indexes can miss rows with %s; "+
		"deploy an image with %[2]s first, or restore a dump", job.base.ID, job.library, got.Library)
}

package dump

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
)

// A journal stores what Swap needs from Load, and the progress of the swap. It is a small database on the
// same server, so that it changes atomically with the renames. Load creates it last.

// journalName returns the name of a restore's journal. Backups skip it and Drop removes it, like the loaded databases.
func journalName(into string) string {
	if !strings.HasPrefix(into, RestorePrefix) {
		return fit(RestorePrefix+"as_"+into, "_0")
	}
	return into + "_0"
}

// swaps reports whether Load prepares for a Swap. Otherwise, see swapNamed.
func (o Options) swaps(into string) bool {
	return !o.Scratch && strings.HasPrefix(into, RestorePrefix)
}

// keptName returns the name that a restore gives to the database that it replaces.
func keptName(live, into string) string {
	return fit(live, kept+strings.TrimPrefix(into, RestorePrefix))
}

// encodeJournal returns text that needs no escaping and is the same in every character set.
func encodeJournal[T pgJournal | myJournal](journal T) (string, error) {
	data, err := json.Marshal(journal)
	return base64.StdEncoding.EncodeToString(data), err
}

// decodeJournal reverses encodeJournal. It ignores line breaks.
func decodeJournal[T pgJournal | myJournal](text string) (journal T, err error) {
	data, err := base64.StdEncoding.DecodeString(text)
	if err == nil {
		err = json.Unmarshal(data, &journal)
	}
	if err != nil {
		return journal, fmt.Errorf("decode the journal of the restore: %w", err)
	}
	return journal, nil
}

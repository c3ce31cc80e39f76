package problems

import (
	"fmt"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// BackupsUnreconciled means that a target has files from another copy of the cluster's state,
// or that the state was copied to another machine. No backup of any service is deleted.
const BackupsUnreconciled Key = "backups_unreconciled"

func (v View) unreconciled() (all []Problem) {
	for l := range v.Cluster.Ledgers.Values() {
		if l.Found.IsZero() {
			continue
		}
		evidence := fmt.Sprintf("the state of host %s is on another machine than before", l.Copied)
		hint := "once no other copy of this cluster uses the targets, run supervisord backup reconcile"
		if len(l.Unknown) > 0 {
			newest := l.Unknown[0]
			evidence = fmt.Sprintf("%s has backups of %s up to %s that this cluster did not write",
				newest.Target, l.Service, newest.At.UTC().Format(time.RFC3339))
			hint = fmt.Sprintf("only if %s lacks the data in them, run %s, which discards %s from before this problem and all later ones; %s",
				l.Service, v.restoreUnknown(l.Service, newest), writesOf(l.Found.Sub(newest.At)), hint)
		}
		all = append(all, Problem{
			Key: BackupsUnreconciled, Severity: state.SeverityWarning, Subject: AboutBackups.Subject(l.Service), Since: l.Found,
			Summary: evidence + "; a host may have been restored or cloned, so no backup is deleted", Hint: hint,
		})
	}
	return all
}

// restoreUnknown returns the command that restores a file by its location.
func (v View) restoreUnknown(service string, f state.UnknownFile) string {
	source := strings.TrimRight(f.Target, "/") + "/" + v.Cluster.ID + "/" + service
	if f.Archive {
		source += " --at TIME"
	} else {
		source += "/" + f.ID
	}
	return v.commandFor(service, fmt.Sprintf("backup restore %s --service %s --trust --signed-by %s", source, service, f.Signer))
}

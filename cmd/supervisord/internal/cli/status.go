package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Exposure is why a service's data would be lost with its host, and what is in no backup.
type Exposure struct {
	Kind        state.Exposure
	Unprotected []string
}

// PrintExposures names the services whose data would be lost with their host.
func PrintExposures(s console.Screen, exposures map[string]Exposure) {
	if len(exposures) > 0 {
		s.Printf("\n")
	}
	for rest := slices.Sorted(maps.Keys(exposures)); len(rest) > 0; {
		service, e := rest[0], exposures[rest[0]]
		var sharers []string
		rest = slices.DeleteFunc(rest[1:], func(other string) bool {
			shares := len(e.Unprotected) > 0 && exposures[other].Kind == e.Kind && slices.Equal(exposures[other].Unprotected, e.Unprotected)
			if shares {
				sharers = append(sharers, other)
			}
			return shares
		})
		if len(sharers) > 0 {
			service += " (like " + strings.Join(sharers, ", ") + ")"
		}
		s.Paragraph("note: "+wording.Exposure(service, e.Kind, e.Unprotected), console.Faint)
	}
}

func ProjectLine(s api.Spec) string {
	if s.Revision == 0 {
		return "no compose file is active yet"
	}
	line := fmt.Sprintf("%s, revision %d", s.Project, s.Revision)
	if s.State != "" && s.State != state.ReleaseHealthy {
		line += fmt.Sprintf(" is %s", s.State)
	}
	if s.Why != "" {
		line += ": " + s.Why
	}
	return line
}

func IdleTime(p api.Project) string {
	return state.Brief(time.Duration(p.IdleSeconds * float64(time.Second)))
}

// ProjectSettings describes when a side project expires and sleeps, as the end of a line.
// p is nil for the main project.
func ProjectSettings(p *api.Project, now time.Time) (text string) {
	if p == nil {
		return ""
	}
	if p.State == api.ProjectRemoving || p.State == api.ProjectRemoved {
		return "; " + RemovalStatus(*p)
	}
	if !p.Expires.IsZero() {
		text = "; expires " + console.Ago(p.Expires, now)
	}
	if p.State == api.ProjectAsleep {
		text += "; asleep"
	} else if p.IdleSeconds > 0 {
		text += "; sleeps after " + IdleTime(*p) + " without requests"
	}
	return text
}

// PrintContinuous prints the periods that a continuous backup can restore, and its exposure.
// Unless all is set, it prints only the newest period.
func PrintContinuous(s console.Screen, b *api.ContinuousBackup, all bool) {
	if b == nil || len(b.Windows) == 0 || (!b.Enabled && !all) {
		return
	}
	var periods []string
	for _, w := range b.Windows {
		periods = append(periods, fmt.Sprintf("from %s to %s", w.From.UTC().Format(time.RFC3339), w.To.UTC().Format(time.RFC3339)))
	}
	if earlier := len(periods) - 1; earlier > 0 && !all {
		periods = []string{periods[earlier], "in " + console.Counted(earlier, "earlier period")}
	}
	line := fmt.Sprintf("%s can be restored to any time %s", b.Service, strings.Join(periods, " and "))
	if b.Enabled && b.ExposureSeconds != nil {
		line += fmt.Sprintf("; its archive is %s behind", console.Age(time.Duration(*b.ExposureSeconds*float64(time.Second))))
	}
	if b.Streaming && b.OffHost {
		line += ", and " + b.Receiver + " receives each commit"
	}
	s.Printf("\n")
	s.Paragraph(line, console.Faint)
}

// RemovalStatus describes a project whose removal has started.
func RemovalStatus(p api.Project) string {
	switch {
	case p.State == api.ProjectRemoving:
		return fmt.Sprintf("the removal of %s is waiting for %s", p.Name, strings.Join(p.WaitingFor, ", "))
	case p.State != api.ProjectRemoved:
		return p.Name + " was removed, and has been deployed again"
	case p.Revision > 0:
		return p.Name + " is removed, except for its volumes or backups"
	}
	return p.Name + " is removed"
}

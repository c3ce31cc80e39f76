package disks

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// A census has the bytes in use on the disk at one time, and the size of each part that can be named.
type census struct {
	at    time.Time
	used  int64
	parts map[string]int64
}

// The parts that are no storage of a service.
const (
	logsPart = "the logs of containers"
	restPart = "files outside the services' storage"
)

// recordedParts returns the sizes of the storage and of the local backups that the state records for a host.
func recordedParts(c state.Cluster, host string) map[string]int64 {
	parts := map[string]int64{}
	for s := range c.Storage.Values() {
		if s.Host == host && s.Size != nil {
			parts[s.Mount().Place()] = *s.Size
		}
	}
	for b := range c.Backups.Values() {
		for _, target := range b.Copies {
			if b.Host == host && strings.HasPrefix(target, "/") {
				parts["the backups in "+target] += b.Size
			}
		}
	}
	return parts
}

// grower returns the part that has grown most during a period, and its growth per day. It returns "" if the
// censuses, which are oldest first, cover too little of that period.
func grower(all []census, over time.Duration) (name string, perDay int64) {
	if len(all) == 0 {
		return "", 0
	}
	last := all[len(all)-1]
	first := all[slices.IndexFunc(all, func(c census) bool { return last.at.Sub(c.at) <= over })]
	span := last.at.Sub(first.at)
	if span < over/7 {
		return "", 0
	}
	var most int64
	rest := last.used - first.used
	for _, part := range slices.Sorted(maps.Keys(last.parts)) {
		// A part that is measured for the first time has not grown from nothing.
		if was, measured := first.parts[part]; measured {
			growth := last.parts[part] - was
			if rest -= max(0, growth); growth > most {
				name = part
				most = growth
			}
		}
	}
	if rest > most {
		name = restPart
		most = rest
	}
	return name, int64(float64(most) / span.Hours() * 24)
}

// thin drops the censuses that are older than a week, and keeps one per hour of those that are older than three hours.
func thin(all []census, now time.Time) []census {
	var kept time.Time
	return slices.DeleteFunc(all, func(c census) bool {
		if age := now.Sub(c.at); age > 7*day || (age > 3*time.Hour && c.at.Sub(kept) < time.Hour) {
			return true
		}
		kept = c.at
		return false
	})
}

// keptMark is in the name of each volume that holds a service's earlier data.
const keptMark = "_before_"

// ownerOf returns the service whose earlier data a volume holds, or "".
func ownerOf(c state.Cluster, volume string) string {
	original := volume[:max(0, strings.LastIndex(volume, keptMark))]
	for s := range c.Storage.Values() {
		if s.Source == volume {
			return "" // a service uses it
		}
	}
	for s := range c.Storage.Values() {
		service, _ := c.Service(s.Service)
		if s.Source == original || (s.Type == "bind" && s.Project+"_"+service.LocalName() == original) {
			return s.Service
		}
	}
	return ""
}

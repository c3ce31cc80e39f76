package problems

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// DiskFilling means that a host's disk will soon be full, or lacks the space for a second copy of a service's data.
const DiskFilling Key = "disk_filling"

// Disk is what a host knows about its disks.
type Disk struct {
	// Spare is the number of bytes that Docker's volumes may grow before the reserve is reached, or nil if it is unknown.
	Spare *int64 `json:"spare_bytes,omitempty"`
	// Inodes is set if the fullest disk runs out of inodes before it runs out of space.
	Inodes bool `json:"inodes,omitempty"`
	// FullIn is the time until that disk is full at its current growth, or 0 if that is not soon.
	FullIn time.Duration `json:"full_in,omitempty"`
	// Grower names what causes most of the growth, if that is known, and PerDay is its growth in bytes.
	Grower string `json:"grower,omitempty"`
	PerDay int64  `json:"per_day_bytes,omitempty"`
	// Kept lists the copies of earlier data that restores and standbys have left on the host.
	Kept []KeptCopy `json:"kept,omitempty"`
}

// KeptCopy is a volume with a service's earlier data.
type KeptCopy struct {
	Volume  string `json:"volume"`
	Service string `json:"service"`
	// Size is the disk usage in bytes at Measured, or nil if it is unknown.
	Size     *int64    `json:"size,omitempty"`
	Measured time.Time `json:"measured,omitzero"`
}

// SpareDisk maps each host that has measured it to its Disk.Spare.
func SpareDisk(facts map[string]Facts) map[string]int64 {
	spare := map[string]int64{}
	for host, f := range facts {
		if f.Disk.Spare != nil {
			spare[host] = *f.Disk.Spare
		}
	}
	return spare
}

func (v View) disks() (all []Problem) {
	for _, host := range v.reporting() {
		if d := v.Facts[host].Disk; d.FullIn > 0 {
			all = append(all, v.fillingDisk(host, d))
		}
	}
	spare := plan.SpareDisk(SpareDisk(v.Facts))
	if len(spare) == 0 {
		return all
	}
	for _, name := range v.Cluster.BackedUp() {
		if p, ok := v.secondCopy(name, spare); ok {
			all = append(all, p)
		}
	}
	return all
}

func (v View) fillingDisk(host string, d Disk) Problem {
	p := Problem{
		Key: DiskFilling, Severity: state.SeverityWarning, Subject: AboutHost.Subject(host), Hint: v.cleanupHint(host, ""),
		Summary: fmt.Sprintf("the disk of %s will be full in about %s", host, roughly(d.FullIn)),
	}
	switch {
	case d.Inodes:
		p.Summary = fmt.Sprintf("the disk of %s will run out of inodes in about %s", host, roughly(d.FullIn))
		p.Hint = "on " + host + ", find the directory with many files: du --inodes -x -d 5 / | sort -n | tail"
	case d.Grower != "" && d.FullIn < 24*time.Hour:
		p.Summary += fmt.Sprintf("; the largest growth is %s per hour in %s", diskspace.Format(d.PerDay/24), d.Grower)
	case d.Grower != "":
		p.Summary += fmt.Sprintf("; the largest growth is %s per day in %s", diskspace.Format(d.PerDay), d.Grower)
	}
	return p
}

// roughly rounds a duration to its largest unit.
func roughly(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d >= 2*day:
		return fmt.Sprintf("%d days", d/day)
	case d >= 2*time.Hour:
		return fmt.Sprintf("%d hours", d/time.Hour)
	}
	return fmt.Sprintf("%d minutes", max(2, d/time.Minute))
}

// cleanupHint lists what an operator can delete on a host. The hint for a side project, which a project
// token may read, names only that project's volumes.
func (v View) cleanupHint(host, project string) string {
	hint := "enlarge the disk; on " + host + ", docker builder prune and docker image prune are safe"
	var copies []string
	for _, k := range v.Facts[host].Disk.Kept {
		if project == "" || v.Cluster.ProjectOf(k.Service) == project {
			copies = append(copies, k.Volume)
		}
	}
	if len(copies) > 0 {
		hint += "; if you do not need the earlier data in them, also run docker volume rm " + strings.Join(copies, " ")
	}
	return hint
}

// secondCopy returns the problem of a service whose backups cannot be restored or tested for lack of space.
func (v View) secondCopy(name string, spare plan.SpareDisk) (Problem, bool) {
	c := v.Cluster.For(name)
	p := Problem{Key: DiskFilling, Severity: state.SeverityWarning, Subject: AboutBackups.Subject(name)}
	size := plan.DataFootprint(c, name)
	host := c.HomeOf(c.Spec.Services[name])
	if h, _ := c.Hosts.Get(host); h.IsLost() {
		return p, false
	}
	if a, raised := c.Alerts.Get(p.ID()); isCopying(c) {
		// The space that a task takes is about to be free again.
		p.Summary = a.Summary
		p.Hint = a.Hint
		return p, raised
	}
	var faults []string
	if size > 0 && isInVolumes(c, name) && spare.Lacks(host, size) {
		faults = append(faults, fmt.Sprintf("a restore of %s needs a second copy of its %s, and %s has %s to spare",
			name, diskspace.Format(size), host, diskspace.Format(spare[host])))
	}
	for _, b := range plan.TestedBackup(c, name) {
		// A backup that no host can read has a problem of its own.
		_, usual, err := plan.TaskHost(c, plan.TaskOrder{Kind: state.TaskRestoreTest, Backup: b.ID})
		if need := plan.TestFootprint(c, b); err == nil && spare.TestHost(c, b, usual, need) == "" {
			faults = append(faults, fmt.Sprintf("the restore tests of %s are suspended, because no host that can run them has %s to spare",
				name, diskspace.Format(need)))
			host = usual
			break
		}
	}
	p.Summary, p.Hint = strings.Join(faults, "; "), v.cleanupHint(host, c.Scope())
	return p, len(faults) > 0
}

// isCopying reports whether a task is writing a temporary copy of data.
func isCopying(c state.Cluster) bool {
	for t := range c.Tasks.Values() {
		if t.Kind == state.TaskRestoreTest || t.Kind == state.TaskRestore {
			return true
		}
	}
	return false
}

// isInVolumes reports whether all of a service's data is in volumes. A directory may be on another disk than Docker's.
func isInVolumes(c state.Cluster, service string) bool {
	return !slices.ContainsFunc(c.Spec.DataOf(service), func(m state.Mount) bool { return m.Type != "volume" })
}

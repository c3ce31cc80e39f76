package sample

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// group is a container's cgroup with its files open. The field of an optional
// file is nil if the file is absent.
type group struct {
	// v1: cpuacct.usage, cpu.cfs_quota_us, cpu.cfs_period_us;
	// v2: nil, cpu.max, nil.
	usage, quota, period *file
	// cpu.stat, which in v2 also has the usage.
	cpu *file
	// memory.usage_in_bytes in v1 or memory.current in v2, and the related
	// files.
	memory, stat, limit *file
	// kernel is memory.kmem.usage_in_bytes in v1, and nil in v2.
	kernel *file
	// pressure is cpu.pressure, which v1 has only in its unified hierarchy.
	pressure *file

	// periodIs caches the v1 quota period, and memoryLimit caches the limit in
	// bytes, with 0 for none. fresh is the number of readings for which they
	// stay valid.
	periodIs, memoryLimit uint64
	fresh                 int
}

// limitsEvery is the number of readings between reads of the period and the
// memory limit, which rarely change. The quota is read every time because it
// affects scaling immediately.
const limitsEvery = 5

func (g *group) files() []*file {
	return []*file{g.usage, g.quota, g.period, g.cpu, g.memory, g.stat, g.limit, g.kernel, g.pressure}
}

func (g *group) close() {
	for _, f := range g.files() {
		if f != nil {
			f.close()
		}
	}
}

// open finds the cgroup of a container's process and opens its files.
func (s *Sampler) open(t Target) (_ *group, err error) {
	if t.PID <= 0 || t.Container == "" {
		return nil, errors.New("its process is not known yet")
	}
	text, err := os.ReadFile(filepath.Join(s.proc, strconv.Itoa(t.PID), "cgroup"))
	if err != nil {
		return nil, err
	}
	g := &group{}
	defer func() {
		if err != nil {
			g.close()
		}
	}()
	m := memberships(string(text))
	if memory, ok := m["memory"]; ok {
		if dir, err := locate(filepath.Join(s.cgroup, "unified"), m[""].path, t.Container); err == nil {
			g.openPressure(dir)
		}
		return g, s.openV1(g, t, m, memory)
	}
	unified, ok := m[""]
	if !ok {
		return nil, fmt.Errorf("process %d is not in a cgroup", t.PID)
	}
	dir, err := locate(s.cgroup, unified.path, t.Container)
	if err != nil {
		return nil, err
	}
	g.openPressure(dir)
	return g, errors.Join(
		open(&g.cpu, dir, "cpu.stat"), optional(open(&g.quota, dir, "cpu.max")),
		open(&g.memory, dir, "memory.current"), open(&g.stat, dir, "memory.stat"), optional(open(&g.limit, dir, "memory.max")))
}

// openPressure leaves g.pressure nil if the kernel was built or booted without pressure stall information. The
// file is then absent or unreadable.
func (g *group) openPressure(dir string) {
	f, err := openFile(filepath.Join(dir, "cpu.pressure"))
	if err != nil {
		return
	}
	if _, err := f.Read(make([]byte, 1)); err != nil {
		f.close()
		return
	}
	g.pressure = f
}

func (s *Sampler) openV1(g *group, t Target, m map[string]membership, memory membership) error {
	cpuDir, err := s.locateV1("cpu", m["cpu"], t.Container)
	if err != nil {
		return err
	}
	acctDir, err := s.locateV1("cpuacct", m["cpuacct"], t.Container)
	if err != nil {
		return err
	}
	memoryDir, err := s.locateV1("memory", memory, t.Container)
	if err != nil {
		return err
	}
	return errors.Join(
		open(&g.usage, acctDir, "cpuacct.usage"), open(&g.cpu, cpuDir, "cpu.stat"),
		optional(open(&g.quota, cpuDir, "cpu.cfs_quota_us")), optional(open(&g.period, cpuDir, "cpu.cfs_period_us")),
		open(&g.memory, memoryDir, "memory.usage_in_bytes"), open(&g.stat, memoryDir, "memory.stat"),
		optional(open(&g.limit, memoryDir, "memory.limit_in_bytes")), optional(open(&g.kernel, memoryDir, "memory.kmem.usage_in_bytes")))
}

// membership is one line of /proc/PID/cgroup.
type membership struct{ controllers, path string }

// memberships parses /proc/PID/cgroup, with lines such as
// "4:cpu,cpuacct:/docker/ab…", into a map keyed by controller. The key of the
// unified hierarchy is "".
func memberships(text string) map[string]membership {
	m := map[string]membership{}
	for line := range strings.Lines(text) {
		_, rest, _ := strings.Cut(strings.TrimRight(line, "\n"), ":")
		controllers, path, ok := strings.Cut(rest, ":")
		if !ok {
			continue
		}
		for controller := range strings.SplitSeq(controllers, ",") {
			m[controller] = membership{controllers, path}
		}
	}
	return m
}

// locateV1 finds a cgroup in a controller's hierarchy, which is mounted either
// under the names of all controllers that share it or under the controller's
// own name.
func (s *Sampler) locateV1(controller string, m membership, id string) (string, error) {
	if m.controllers == "" {
		return "", fmt.Errorf("its process is not in a cgroup of %s", controller)
	}
	dir, err := locate(filepath.Join(s.cgroup, m.controllers), m.path, id)
	if errors.Is(err, fs.ErrNotExist) && m.controllers != controller {
		return locate(filepath.Join(s.cgroup, controller), m.path, id)
	}
	return dir, err
}

// locate finds the directory of a container's cgroup under a mount. It
// truncates the path after the container's own element ("<id>" with cgroupfs,
// "docker-<id>.scope" with systemd), because processes may have moved to nested
// cgroups. A path without that element belongs to another process that reused
// the PID.
//
// Inside a container, the mount may be rooted below the start of the path, so
// leading elements are dropped until the directory exists.
func locate(mount, path, id string) (string, error) {
	parts := strings.Split(strings.Trim(path, "/"), "/")
	own := slices.IndexFunc(parts, func(p string) bool { return strings.Contains(p, id) })
	if own < 0 {
		return "", fmt.Errorf("its process is in cgroup %s, which does not belong to container %.12s", path, id)
	}
	for first := range own + 1 {
		dir := filepath.Join(mount, filepath.Join(parts[first:own+1]...))
		if info, err := os.Stat(dir); err == nil && info.IsDir() {
			return dir, nil
		}
	}
	return "", fmt.Errorf("cgroup %s under %s: %w", path, mount, fs.ErrNotExist)
}

func open(f **file, dir, name string) (err error) {
	*f, err = openFile(filepath.Join(dir, name))
	return err
}

// optional ignores a missing file, which means that there is no limit.
func optional(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// readGroup reads all counters and limits of a cgroup.
func (s *Sampler) readGroup(g *group, now time.Time) (figures, error) {
	r := reader{buffer: s.buffer}
	if g.fresh--; g.fresh < 0 {
		g.periodIs, g.memoryLimit, g.fresh = r.number(g.period), r.number(g.limit), limitsEvery-1
	}
	f := figures{clock: s.clock(), at: now}
	f.At = f.clock
	stat := r.text(g.cpu)
	f.Periods, f.Throttled = r.field(stat, g.cpu, "nr_periods", false), r.field(stat, g.cpu, "nr_throttled", false)
	if g.usage != nil {
		f.CPU = time.Duration(r.number(g.usage))
		f.cpuLimit = ratio(r.number(g.quota), g.periodIs)
	} else {
		f.CPU = time.Duration(r.field(stat, g.cpu, "usage_usec", true)) * time.Microsecond
		quota, period, _ := bytes.Cut(r.text(g.quota), []byte(" "))
		f.cpuLimit = ratio(digits(quota), digits(period))
	}
	if g.pressure != nil {
		// An unknown format counts as no waiting, like a kernel without the file.
		f.waited, _ = stallTime(r.text(g.pressure))
	}
	f.MemoryLimit = g.memoryLimit
	f.Memory = r.number(g.memory)
	f.Memory -= min(f.Memory, g.caches(&r))
	s.buffer = r.buffer
	return f, r.err
}

// caches returns the bytes of cached files and directory entries, which the kernel reclaims before it kills
// a process. Shared memory and tmpfs are no part of that.
func (g *group) caches(r *reader) uint64 {
	if g.usage != nil {
		// cgroup v1 does not report which part of the kernel's memory is reclaimable. The rest is rarely large.
		kernel := r.number(g.kernel)
		stat := r.text(g.stat)
		return kernel + r.field(stat, g.stat, "total_inactive_file", true) + r.field(stat, g.stat, "total_active_file", false)
	}
	stat := r.text(g.stat)
	files := r.field(stat, g.stat, "inactive_file", true) + r.field(stat, g.stat, "active_file", false)
	return files + r.field(stat, g.stat, "slab_reclaimable", false)
}

// ratio converts a quota to cores. It returns 0 if there is no quota.
func ratio(quota, period uint64) float64 {
	if period == 0 {
		return 0
	}
	return float64(quota) / float64(period)
}

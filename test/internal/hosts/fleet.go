package hosts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
)

// label marks our resources. Its value is the fleet number.
const label = "supervisord-test-hosts"

// mostFleets is the maximum number of concurrent fleets on one machine. Their
// networks are in the range reserved for testing (RFC 2544).
const mostFleets = 8

// Fleet is a group of running hosts.
type Fleet struct {
	Hosts []*Host
	// number distinguishes the fleet from those of other runs. Its lock file is
	// held while the fleet is up, and released when the process exits.
	number int
	lock   *os.File
	// disks holds the loop devices of the Docker data disks.
	disks []*os.File
	image string
	// rented is set by StartRented.
	rented bool
	// created counts the hosts, including the spares.
	created atomic.Int32
}

// Start boots n hosts of a Debian suite, named h1, h2 and so on. It first
// removes leftovers of an earlier run, but does not touch the hosts of a run in
// progress. With forFaults, hosts have the packages of a newer Docker and a
// data disk that a test can fill. The caller must Close the fleet.
func Start(ctx context.Context, n int, suite string, forFaults bool) (*Fleet, error) {
	r, err := recipeOf(suite, forFaults)
	if err != nil {
		return nil, err
	}
	if forFaults {
		return start(ctx, &Fleet{}, n, r, diskSize)
	}
	return start(ctx, &Fleet{}, n, r, 0)
}

// StartWithDisks is Start for hosts whose Docker has a disk of the given size.
func StartWithDisks(ctx context.Context, n int, suite string, size int64) (*Fleet, error) {
	r, err := recipeOf(suite, false)
	if err != nil {
		return nil, err
	}
	return start(ctx, &Fleet{}, n, r, size)
}

func start(ctx context.Context, f *Fleet, n int, r Recipe, disk int64) (started *Fleet, err error) {
	if err := f.claim(); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.Close(context.WithoutCancel(ctx)))
			started = nil
		}
	}()
	if err := f.clean(ctx); err != nil {
		return f, err
	}
	if f.image, err = image(ctx, r); err != nil {
		return f, fmt.Errorf("image of the hosts: %w", err)
	}
	if _, err := run(ctx, nil, "docker", "network", "create", "--label", f.label(), "--subnet", f.subnet(), f.network()); err != nil {
		return f, err
	}
	for range n {
		h, err := f.create(ctx, disk)
		if err != nil {
			return f, err
		}
		f.Hosts = append(f.Hosts, h)
	}
	return f, f.each(func(h *Host) error { return f.prepare(ctx, h) })
}

// prepare waits for the first boot of a host.
func (f *Fleet) prepare(ctx context.Context, h *Host) error {
	if err := h.booted(ctx); err != nil || !f.rented {
		return err
	}
	_, err := h.Exec(ctx, "sh", "-ec", firstBoot)
	return err
}

// Spare boots a new host on the fleet's network without adding it to Hosts. It is safe for concurrent use.
func (f *Fleet) Spare(ctx context.Context) (*Host, error) {
	h, err := f.create(ctx, 0)
	if err != nil {
		return nil, err
	}
	return h, f.prepare(ctx, h)
}

// create starts the container of the next host.
func (f *Fleet) create(ctx context.Context, disk int64) (*Host, error) {
	flags, systemd, err := setup()
	if err != nil {
		return nil, err
	}
	volume, err := f.engineVolume(ctx, disk)
	if err != nil {
		return nil, err
	}
	n := int(f.created.Add(1))
	h := &Host{Name: fmt.Sprintf("h%d", n), IP: f.address(10 + n)}
	h.container = f.network() + "-" + h.Name
	h.Shell = inContainer(h.container)
	if f.rented {
		h.IPv6 = "2001:db8:100::" + strings.TrimPrefix(h.IP, "198.51.100.")
		flags = append(flags, "--device", "/dev/net/tun")
	}
	args := []string{"run", "-d", volume, "--label", f.label(), "--name", h.container, "--hostname", h.Name, "--network", f.network(), "--ip", h.IP}
	_, err = run(ctx, nil, "docker", slices.Concat(args, flags, []string{f.image}, systemd)...)
	return h, err
}

// Outlet returns the bridge of the fleet's network, and a free address in CIDR notation, for a virtual machine.
func (f *Fleet) Outlet(ctx context.Context) (bridge, address string, err error) {
	id, err := run(ctx, nil, "docker", "network", "inspect", "-f", `{{printf "%.12s" .Id}}`, f.network())
	return "br-" + strings.TrimSpace(id), f.address(250) + "/24", err
}

func (f *Fleet) network() string { return fmt.Sprintf("%s-%d", label, f.number) }

// address returns the nth address of the fleet's network. Rented hosts are in a range for documentation
// (RFC 5737), which the daemon takes for public.
func (f *Fleet) address(n int) string {
	if f.rented {
		return fmt.Sprintf("198.51.100.%d", 32*f.number+n)
	}
	return fmt.Sprintf("198.18.%d.%d", 77+f.number, n)
}

func (f *Fleet) subnet() string {
	if f.rented {
		return f.address(0) + "/27"
	}
	return f.address(0) + "/24"
}

// claim locks the first fleet number that no other process holds.
func (f *Fleet) claim() error {
	for n := range mostFleets {
		file, err := os.OpenFile(filepath.Join(os.TempDir(), fmt.Sprintf("%s-%d.lock", label, n)), os.O_CREATE|os.O_RDWR, 0o600)
		if err != nil {
			return fmt.Errorf("claim a number for the hosts: %w", err)
		}
		if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
			_ = file.Close()
			continue
		}
		f.number, f.lock = n, file
		return nil
	}
	return fmt.Errorf("%d other runs have hosts on this machine: wait for one to end", mostFleets)
}

func (f *Fleet) label() string { return fmt.Sprintf("%s=%d", label, f.number) }

// Close removes the hosts and all their data.
func (f *Fleet) Close(ctx context.Context) error {
	err := f.clean(ctx)
	for _, disk := range f.disks {
		err = errors.Join(err, disk.Close())
	}
	return errors.Join(err, f.lock.Close())
}

// clean removes everything that carries this fleet's label.
func (f *Fleet) clean(ctx context.Context) error {
	ids, err := run(ctx, nil, "docker", "ps", "-aq", "--filter", "label="+f.label())
	if err != nil {
		return err
	}
	if names := strings.Fields(ids); len(names) > 0 {
		if _, err := run(ctx, nil, "docker", append([]string{"rm", "-fv"}, names...)...); err != nil {
			return err
		}
	}
	nets, err := run(ctx, nil, "docker", "network", "ls", "-q", "--filter", "label="+f.label())
	if err != nil {
		return err
	}
	for id := range strings.FieldsSeq(nets) {
		if _, err := run(ctx, nil, "docker", "network", "rm", id); err != nil {
			return err
		}
	}
	return nil
}

// each calls do for all hosts concurrently.
func (f *Fleet) each(do func(*Host) error) error {
	errs := make([]error, len(f.Hosts))
	var wg sync.WaitGroup
	for n, h := range f.Hosts {
		wg.Go(func() { errs[n] = do(h) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// capabilities lists the capabilities that Docker 20.10 supports, in numeric
// order. --privileged fails on a sandboxed machine that lacks some, so the
// available ones are added individually.
var capabilities = strings.Fields(`chown dac_override dac_read_search fowner fsetid kill setgid setuid setpcap
	linux_immutable net_bind_service net_broadcast net_admin net_raw ipc_lock ipc_owner sys_module sys_rawio
	sys_chroot sys_ptrace sys_pacct sys_admin sys_boot sys_nice sys_resource sys_time sys_tty_config mknod lease
	audit_write audit_control setfcap mac_override mac_admin syslog wake_alarm block_suspend audit_read`)

// setup returns the docker run flags and the command that let systemd and
// Docker run inside a container.
func setup() (flags, command []string, err error) {
	flags = []string{
		"--tmpfs", "/run", "--tmpfs", "/tmp", "-e", "container=docker",
		// The containerd image store cannot mount overlays from a container's own file system.
		"-v", "/var/lib/containerd",
		"--security-opt", "seccomp=unconfined", "--security-opt", "apparmor=unconfined", "--cgroupns=host",
	}
	own, err := boundingSet()
	if err != nil {
		return nil, nil, err
	}
	for n, name := range capabilities {
		if own&(1<<n) != 0 {
			flags = append(flags, "--cap-add", name)
		}
	}
	// The kernel and its modules are this machine's. In a container, systemd
	// treats its arguments as the kernel command line.
	command = []string{"/sbin/init", "systemd.mask=systemd-modules-load.service"}
	groups, unified, err := controlGroups()
	if !unified {
		// systemd 256 and 257 require this to use cgroup v1.
		const force = "SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1"
		flags = append(flags, "-e", force)
		command = append(command, force, "systemd.unified_cgroup_hierarchy=0", "systemd.legacy_systemd_cgroup_controller=1")
	}
	return append(flags, groups...), command, err
}

func boundingSet() (set uint64, err error) {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(status)) {
		if text, ok := strings.CutPrefix(line, "CapBnd:"); ok {
			_, err = fmt.Sscanf(strings.TrimSpace(text), "%x", &set)
			return set, err
		}
	}
	return 0, errors.New("/proc/self/status names no capabilities")
}

// controlGroups returns the flags that give a host this machine's cgroups in a
// separate directory. A controller that this machine has not mounted gets an
// empty directory. Otherwise systemd would mount it, enabling it permanently
// for the entire machine, whose Docker does not expect it.
func controlGroups() (flags []string, unified bool, err error) {
	mounts, err := os.ReadFile("/proc/mounts")
	if err != nil {
		return nil, false, err
	}
	flags = []string{"--tmpfs", "/sys/fs/cgroup"}
	mounted := map[string]bool{}
	for line := range strings.Lines(string(mounts)) {
		words := strings.Fields(line)
		if len(words) < 3 || !strings.HasPrefix(words[2], "cgroup") {
			continue
		}
		if words[1] == "/sys/fs/cgroup" {
			unified = true
		}
		mounted[words[1]] = true
		flags = append(flags, "-v", words[1]+":"+words[1]+":rw")
	}
	if unified {
		return []string{"-v", "/sys/fs/cgroup:/sys/fs/cgroup:rw"}, true, nil
	}
	for _, name := range []string{"hugetlb", "perf_event", "net_cls,net_prio", "rdma", "misc"} {
		if path := "/sys/fs/cgroup/" + name; !mounted[path] {
			flags = append(flags, "--tmpfs", path)
		}
	}
	return flags, false, nil
}

// until polls is until it returns "". A nonempty result describes what is still
// missing.
func until(ctx context.Context, what string, within time.Duration, is func(context.Context) (why string)) error {
	return wait.Poll(ctx, what, func(ctx context.Context) error {
		why := is(ctx)
		return wait.Expect(why == "", "%s", why)
	}, wait.Within(within), wait.Every(100*time.Millisecond))
}

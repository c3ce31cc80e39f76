package maintenance

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/internal/base/program"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// This file describes, updates and reboots this host. The daemon's sandbox allows neither an update
// nor a reboot, so systemd carries out both.

// OSOptions configures an OS.
type OSOptions struct {
	// Root is the root of the file system.
	Root string
	// Service is set if systemd has started the daemon.
	Service bool
	// Docker returns Docker's version.
	Docker func(context.Context) (string, error)
	// Responds implements System.Works.
	Responds func() bool
	// RunContainer runs a test container for a few seconds.
	RunContainer func(context.Context) error
	Log          *slog.Logger
}

// OS implements System.
type OS struct {
	OSOptions
	facts atomic.Pointer[problems.System]
	tried atomic.Bool
}

// NewOS returns this host. Call Run to keep its facts current.
func NewOS(o OSOptions) *OS {
	m := &OS{OSOptions: o}
	facts := problems.System{Kernel: m.read("proc/sys/kernel/osrelease")}
	if _, err := os.Stat(m.path("run/systemd/system")); err == nil && o.Service {
		facts.Boot = m.boot()
	}
	m.facts.Store(&facts)
	return m
}

func (m *OS) path(name string) string { return filepath.Join(m.Root, name) }

// read returns the text of a file of the kernel, or "" if there is none.
func (m *OS) read(name string) string {
	text, err := os.ReadFile(m.path(name))
	if err != nil {
		m.Log.Debug("cannot read a file of the kernel", "err", err)
	}
	return strings.TrimSpace(string(text))
}

// boot identifies the current boot. A host in a container has the boot ID of the machine around it,
// so the start time of its first process is added.
func (m *OS) boot() string {
	const startTime = 19
	_, rest, _ := strings.Cut(m.read("proc/1/stat"), ") ")
	id := m.read("proc/sys/kernel/random/boot_id")
	fields := strings.Fields(rest)
	if len(fields) > startTime {
		id += "-" + fields[startTime]
	}
	return id
}

// Facts implements System.
func (m *OS) Facts() problems.System {
	facts := *m.facts.Load()
	facts.Untried = !m.tried.Load()
	return facts
}

// TryContainer implements System.
func (m *OS) TryContainer(ctx context.Context) error {
	err := m.RunContainer(ctx)
	m.tried.Store(err == nil)
	return err
}

// Works implements System.
func (m *OS) Works() bool { return m.Responds() }

// Step refreshes the facts.
func (m *OS) Step(ctx context.Context, _ state.Cluster) follow.Next {
	facts := m.Facts()
	pause := 5 * time.Minute
	if booted, known := bootTime(); known {
		facts.RebootDue = m.rebootDue(booted)
	}
	// The health check reports an unreachable Docker.
	if version, err := m.Docker(ctx); err == nil {
		facts.Docker = version
	} else {
		pause = 10 * time.Second
	}
	m.facts.Store(&facts)
	return follow.After(pause)
}

// rebootDue returns when an update first needed a reboot, or the zero time. Ubuntu marks that with a
// file. Debian does so only with unattended-upgrades, so a kernel that was installed after the boot also counts.
// The hook that the install command gives needrestart marks a deferred restart of nginx.
func (m *OS) rebootDue(booted time.Time) (due time.Time) {
	// The pattern is valid.
	kernels, _ := filepath.Glob(m.path("boot/vmlinuz-*"))
	for _, name := range append(kernels, m.path("run/reboot-required"), m.path("run/supervisord-reboot-required")) {
		// Each update touches the marker again, and a kernel has the modification time of its package.
		if at, exists := creationTime(name); exists && at.After(booted) && (due.IsZero() || at.Before(due)) {
			due = at
		}
	}
	return due
}

// unit returns the name of the systemd unit that runs a round's update command.
func unit(round uint64) string { return fmt.Sprintf("supervisord-update-%d.service", round) }

// run runs a program, and returns its standard output.
func run(ctx context.Context, argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	out, messages, err := program.Output(ctx, argv, nil)
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", argv[0], err, messages)
	}
	return out, nil
}

// StartUpdate implements System. The unit remains after its command, so its result can be read.
func (m *OS) StartUpdate(ctx context.Context, round uint64, argv []string) error {
	// The daemon's runtime directory would be removed if the update restarted the daemon.
	aptConfig := m.path("run/supervisord-apt.conf")
	if err := durable.WriteFile(aptConfig, []byte("DPkg::Lock::Timeout \"1800\";\n"), 0o644); err != nil {
		return fmt.Errorf("configure apt: %w", err)
	}
	args := []string{
		"systemd-run", "--quiet", "--no-block", "--unit", unit(round), "--description", "Update of the host by supervisord",
		"--service-type=oneshot", "--remain-after-exit", "--property=User=root",
		// Unattended upgrades also lock the package lists, for which apt never waits.
		"--property=After=apt-daily.service apt-daily-upgrade.service", "--setenv=APT_CONFIG=" + aptConfig,
		// needrestart would restart this unit, and the reboot restarts everything anyway.
		"--setenv=NEEDRESTART_SUSPEND=1",
		"--", argv[0],
	}
	for _, arg := range argv[1:] {
		// systemd would expand variables.
		args = append(args, strings.ReplaceAll(arg, "$", "$$"))
	}
	_, err := run(ctx, args...)
	return err
}

// Update implements System.
func (m *OS) Update(ctx context.Context, round uint64) (Update, error) {
	if m.Facts().Boot == "" {
		return Update{}, nil
	}
	// The command of a round that has ended may still be running.
	running, err := run(ctx, "systemctl", "list-units", "--no-legend", "--state=activating", "supervisord-update-*")
	if err != nil || strings.TrimSpace(running) != "" {
		return Update{Started: true, Running: true}, err
	}
	out, err := run(ctx, "systemctl", "show", unit(round), "--property=LoadState,ActiveState,Result,ExecMainStatus")
	return parseUpdate(unit(round), out), err
}

// parseUpdate converts the properties of a unit. An inactive unit has yet to start, because a unit
// that was stopped is unloaded.
func parseUpdate(name, properties string) (u Update) {
	is := map[string]string{}
	for line := range strings.Lines(properties) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		is[key] = value
	}
	u.Started = is["LoadState"] == "loaded"
	switch is["ActiveState"] {
	case "active":
	case "failed":
		how := "exited with code " + is["ExecMainStatus"]
		if is["Result"] != "exit-code" {
			how = "ended with the result " + is["Result"]
		}
		u.Failure = fmt.Sprintf("the update command %s; see journalctl -u %s", how, name)
	default:
		u.Running = u.Started
	}
	return u
}

// Reboot implements System.
func (m *OS) Reboot(ctx context.Context) error {
	_, err := run(ctx, "systemctl", "--no-block", "--job-mode=replace-irreversibly", "start", "reboot.target")
	return err
}

// Rebooting implements System.
func (m *OS) Rebooting(ctx context.Context) (bool, error) {
	return m.reaches(ctx, "reboot.target", "kexec.target")
}

// ShuttingDown reports whether a reboot or a power-off has started.
func (m *OS) ShuttingDown(ctx context.Context) (bool, error) {
	return m.reaches(ctx, "shutdown.target")
}

// reaches reports whether systemd has a job for one of the targets.
func (m *OS) reaches(ctx context.Context, targets ...string) (bool, error) {
	if m.Facts().Boot == "" {
		return false, nil
	}
	jobs, err := run(ctx, "systemctl", "list-jobs", "--no-legend", "--full")
	return slices.ContainsFunc(strings.Fields(jobs), func(unit string) bool { return slices.Contains(targets, unit) }), err
}

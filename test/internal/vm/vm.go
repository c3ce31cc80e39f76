// Package vm runs a Debian virtual machine for tests that containers cannot
// cover: a separate kernel with cgroup v2, and reboots. Without KVM, the CPU is
// emulated and everything takes about ten times as long.
package vm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// Machine is a running virtual machine.
type Machine struct {
	*hosts.Host
	// Web is the local address that is forwarded to the machine's port 80.
	Web string
	// Emulated is set if KVM is unavailable.
	Emulated bool

	dir    string
	qemu   *exec.Cmd
	output bytes.Buffer
	ended  chan struct{}
}

// Start boots a machine with a Debian suite. Writes to its disk are discarded
// at the end. The caller must Close it.
func Start(ctx context.Context, suite string) (*Machine, error) {
	m, err := start(ctx, serverImage(suite), "")
	if err == nil {
		m.settle(ctx)
	}
	return m, err
}

// start boots an image with additional kernel parameters, and returns when SSH works.
func start(ctx context.Context, i image, parameters string) (m *Machine, err error) {
	disk, err := disk(ctx, i)
	if err != nil {
		return nil, err
	}
	m = &Machine{ended: make(chan struct{})}
	if m.dir, err = os.MkdirTemp("", "supervisord-vm-"); err != nil {
		return nil, err
	}
	ssh, err := freePort()
	if err != nil {
		return nil, err
	}
	if m.Web, err = freePort(); err != nil {
		return nil, err
	}
	m.Host = &hosts.Host{Name: "vm", IP: "127.0.0.1", Shell: m.shell(ssh, filepath.Join(disk, keyFile))}
	// Close stops the machine, so it does not outlive the test.
	m.qemu = exec.CommandContext(context.WithoutCancel(ctx), "qemu-system-x86_64", m.arguments(disk, ssh, parameters)...)
	m.qemu.Stdout, m.qemu.Stderr = &m.output, &m.output
	if err := m.qemu.Start(); err != nil {
		return nil, errors.Join(fmt.Errorf("start the virtual machine: %w", err), os.RemoveAll(m.dir))
	}
	go func() {
		_ = m.qemu.Wait() // The result is in ProcessState.
		close(m.ended)
	}()
	if err := m.reachable(ctx, ""); err != nil {
		return nil, errors.Join(err, m.Close())
	}
	return m, nil
}

func freePort() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", fmt.Errorf("find a free port: %w", err)
	}
	return l.Addr().String(), l.Close()
}

func (m *Machine) arguments(disk, ssh, parameters string) []string {
	accelerate, processor := "kvm", "host"
	if f, err := os.OpenFile("/dev/kvm", os.O_RDWR, 0); err != nil {
		m.Emulated = true
		accelerate, processor = "tcg,thread=multi", "max,la57=off"
	} else {
		_ = f.Close()
	}
	return []string{
		"-accel", accelerate, "-cpu", processor, "-smp", "2", "-m", "2560",
		"-nodefaults", "-display", "none", "-serial", "file:" + m.console(), "-monitor", "unix:" + m.monitor() + ",server,nowait",
		"-kernel", filepath.Join(disk, kernelFile), "-initrd", filepath.Join(disk, initrdFile),
		"-append", "root=/dev/vda rw console=ttyS0 net.ifnames=0 mitigations=off " + parameters,
		"-drive", "file=" + filepath.Join(disk, diskFile) + ",if=virtio,format=raw,snapshot=on",
		"-netdev", "user,id=lan,hostfwd=tcp:" + ssh + "-:22,hostfwd=tcp:" + m.Web + "-:80",
		"-device", "virtio-net-pci,netdev=lan", "-device", "virtio-rng-pci",
	}
}

func (m *Machine) console() string { return filepath.Join(m.dir, "console") }

// shell returns a Shell that runs commands over one shared SSH connection.
func (m *Machine) shell(address, key string) func(bool, []string) []string {
	_, port, _ := strings.Cut(address, ":")
	return func(input bool, argv []string) []string {
		quoted := make([]string, len(argv))
		for n, a := range argv {
			quoted[n] = "'" + strings.ReplaceAll(a, "'", `'\''`) + "'"
		}
		enter := []string{
			"ssh", "-q", "-i", key, "-p", port, "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "-o", "BatchMode=yes",
			"-o", "ConnectTimeout=120", "-o", "ServerAliveInterval=30", "-o", "ServerAliveCountMax=10",
			"-o", "ControlMaster=auto", "-o", "ControlPath=" + filepath.Join(m.dir, "ssh"), "-o", "ControlPersist=yes",
		}
		if !input {
			enter = append(enter, "-n")
		}
		return append(enter, "root@127.0.0.1", strings.Join(quoted, " "))
	}
}

// BootID returns an ID that changes with each boot.
func (m *Machine) BootID(ctx context.Context) (string, error) {
	id, err := m.Exec(ctx, "cat", "/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(id), err
}

// Booted waits until the machine has booted with a boot ID other than before.
// It fails if the machine exits or ctx is done.
func (m *Machine) Booted(ctx context.Context, before string) error {
	err := m.reachable(ctx, before)
	if err == nil {
		m.settle(ctx)
	}
	return err
}

// settle waits for systemd's units. It ignores the result; the test decides whether "degraded" is acceptable.
func (m *Machine) settle(ctx context.Context) {
	_, _ = m.Exec(ctx, "systemctl", "is-system-running", "--wait")
}

// reachable waits until SSH reports a boot ID other than before.
func (m *Machine) reachable(ctx context.Context, before string) error {
	// An emulated machine boots slowly.
	err := wait.Poll(ctx, "boot the virtual machine", func(ctx context.Context) error {
		select {
		case <-m.ended:
			return wait.Stop(fmt.Errorf("it ended: %s: %s", m.qemu.ProcessState, m.output.String()))
		default:
			id, err := m.BootID(ctx)
			return wait.Expect(err == nil && id != before, "its boot ID is %q, %v", id, err)
		}
	}, wait.Within(30*time.Minute), wait.Every(time.Second))
	if err != nil {
		return fmt.Errorf("%w; its console says:\n%s", err, m.Console())
	}
	return nil
}

// Console returns the tail of the machine's console output.
func (m *Machine) Console() string {
	text, err := os.ReadFile(m.console())
	if err != nil {
		return err.Error()
	}
	const most = 4000
	return string(text[max(0, len(text)-most):])
}

// Close powers off the machine and removes its files.
func (m *Machine) Close() error {
	err := m.qemu.Process.Kill()
	if errors.Is(err, os.ErrProcessDone) {
		err = nil
	}
	<-m.ended
	return errors.Join(err, os.RemoveAll(m.dir))
}

package hosts

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Host is a member of a fleet, or any other host that this machine can run
// commands on.
type Host struct {
	Name string
	IP   string
	// IPv6 is set on a rented host, and PrivateIP by AddPrivateNetwork.
	IPv6, PrivateIP string
	// Shell returns the local command that runs argv on the host, with or
	// without standard input.
	Shell func(input bool, argv []string) []string
	// container is the host's container name on this machine.
	container string
}

// inContainer returns the Shell for a host in a container.
func inContainer(name string) func(bool, []string) []string {
	return func(input bool, argv []string) []string {
		enter := []string{"docker", "exec", name}
		if input {
			enter = []string{"docker", "exec", "-i", name}
		}
		return append(enter, argv...)
	}
}

const bootWithin = 5 * time.Minute

// booted waits until systemd is up, and Docker too if it is installed.
func (h *Host) booted(ctx context.Context) error {
	err := until(ctx, h.Name+" boots", bootWithin, func(ctx context.Context) string {
		state, err := h.Exec(ctx, "systemctl", "is-system-running")
		if err != nil {
			return strings.TrimSpace(state) + " " + err.Error()
		}
		return ""
	})
	if err != nil {
		failed, _ := h.Exec(ctx, "systemctl", "--failed", "--no-legend")
		return fmt.Errorf("%w; failed units: %s", err, failed)
	}
	return until(ctx, h.Name+"'s engine", bootWithin, func(ctx context.Context) string {
		if _, err := h.Exec(ctx, "sh", "-c", "! command -v docker || docker version"); err != nil {
			return err.Error()
		}
		return ""
	})
}

// Exec runs a program on the host and returns its output.
func (h *Host) Exec(ctx context.Context, argv ...string) (string, error) {
	argv = h.Shell(false, argv)
	return run(ctx, nil, argv[0], argv[1:]...)
}

// Feed is like Exec but supplies standard input.
func (h *Host) Feed(ctx context.Context, stdin io.Reader, argv ...string) (string, error) {
	argv = h.Shell(true, argv)
	return run(ctx, stdin, argv[0], argv[1:]...)
}

// Write writes a file on the host.
func (h *Host) Write(ctx context.Context, path, text string) error {
	_, err := h.Feed(ctx, strings.NewReader(text), "sh", "-c", "mkdir -p $(dirname "+path+") && cat > "+path)
	return err
}

// Copy copies a local file to the host atomically, so it can replace a running
// binary.
func (h *Host) Copy(ctx context.Context, from, to string, mode string) error {
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = h.Feed(ctx, f, "sh", "-c", "cat > "+to+".new && chmod "+mode+" "+to+".new && mv "+to+".new "+to)
	return err
}

// Load loads a local image archive into the host's Docker.
func (h *Host) Load(ctx context.Context, archive string) error {
	f, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = h.Feed(ctx, f, "docker", "load", "-q")
	return err
}

// EnterNetwork returns a command that runs a local program in the host's network namespace.
func (h *Host) EnterNetwork(ctx context.Context) ([]string, error) {
	pid, err := run(ctx, nil, "docker", "inspect", "-f", "{{.State.Pid}}", h.container)
	return []string{"nsenter", "--net", "--target", strings.TrimSpace(pid)}, err
}

// Kill simulates a power loss on the host.
func (h *Host) Kill(ctx context.Context) error {
	_, err := run(ctx, nil, "docker", "kill", h.container)
	return err
}

// ShutDown powers the host off in an orderly way.
func (h *Host) ShutDown(ctx context.Context) error {
	const systemdPowerOff = "SIGRTMIN+4"
	if _, err := run(ctx, nil, "docker", "kill", "--signal", systemdPowerOff, h.container); err != nil {
		return err
	}
	return h.AwaitStop(ctx)
}

// AwaitStop waits until the host is off. A host that reboots also stays off until PowerOn.
func (h *Host) AwaitStop(ctx context.Context) error {
	_, err := run(ctx, nil, "docker", "wait", h.container)
	return err
}

// Root returns the directory on this machine that shows the host's file system until it stops.
func (h *Host) Root(ctx context.Context) (string, error) {
	pid, err := run(ctx, nil, "docker", "inspect", "-f", "{{.State.Pid}}", h.container)
	return "/proc/" + strings.TrimSpace(pid) + "/root", err
}

// PowerOn boots a host that was killed or shut down.
func (h *Host) PowerOn(ctx context.Context) error {
	if _, err := run(ctx, nil, "docker", "start", h.container); err != nil {
		return err
	}
	return h.booted(ctx)
}

// Freeze suspends all processes of the host until the returned function is called. Unlike
// a suspended virtual machine, its kernel keeps running.
func (h *Host) Freeze(ctx context.Context) (thaw func(context.Context) error, err error) {
	// The cgroups of the host's containers are not below its own.
	ids, err := h.changeContainers(ctx, "pause", "--filter=status=running")
	if err == nil {
		_, err = run(ctx, nil, "docker", "pause", h.container)
	}
	return func(ctx context.Context) error {
		if _, err := run(ctx, nil, "docker", "unpause", h.container); err != nil || len(ids) == 0 {
			return err
		}
		filters := []string{"--filter=status=paused"}
		for _, id := range ids {
			filters = append(filters, "--filter=id="+id)
		}
		_, err := h.changeContainers(ctx, "unpause", filters...)
		return err
	}, err
}

// changeContainers runs a docker command on the containers that match the filters, and returns the
// IDs of the containers that it changed. The command fails if a container exits or the daemon removes
// it meanwhile, and Docker lists such a container for a while, so a failed command is repeated.
func (h *Host) changeContainers(ctx context.Context, command string, filters ...string) (changed []string, err error) {
	const script = `command=$1; shift; ids=$(docker ps -q "$@"); [ -z "$ids" ] || docker $command $ids`
	err = wait.Poll(ctx, command+" the containers of "+h.Name, func(ctx context.Context) error {
		out, err := h.Exec(ctx, append([]string{"sh", "-ec", script, "sh", command}, filters...)...)
		changed = append(changed, strings.Fields(out)...)
		return err
	})
	return changed, err
}

// CutLink silently drops the packets between the host and another, until the returned
// function is called.
func (h *Host) CutLink(ctx context.Context, other *Host) (heal func(context.Context) error, err error) {
	change := func(ctx context.Context, do string) error {
		_, err := h.Exec(ctx, "sh", "-ec", fmt.Sprintf("iptables -t raw %[1]s PREROUTING -s %[2]s -j DROP; iptables -t mangle %[1]s POSTROUTING -d %[2]s -j DROP", do, other.IP))
		return err
	}
	return func(ctx context.Context) error { return change(ctx, "-D") }, change(ctx, "-I")
}

// CutOff partitions the host from the network by silently dropping packets in
// both directions.
func (h *Host) CutOff(ctx context.Context) error { return h.firewall(ctx, "-I") }

// Heal undoes CutOff.
func (h *Host) Heal(ctx context.Context) error { return h.firewall(ctx, "-D") }

func (h *Host) firewall(ctx context.Context, do string) error {
	_, err := h.Exec(ctx, "sh", "-ec", fmt.Sprintf("iptables %[1]s INPUT -i eth0 -j DROP; iptables %[1]s OUTPUT -o eth0 -j DROP; iptables %[1]s FORWARD -i eth0 -j DROP; iptables %[1]s FORWARD -o eth0 -j DROP", do))
	return err
}

// KillDaemon kills the daemon with SIGKILL. systemd restarts it.
func (h *Host) KillDaemon(ctx context.Context) error {
	_, err := h.Exec(ctx, "systemctl", "kill", "-s", "KILL", "supervisord")
	return err
}

// Status returns the status reported by the host's daemon.
func (h *Host) Status(ctx context.Context) (s api.Status, err error) {
	text, err := h.Exec(ctx, "supervisord", "status", "--json")
	if err != nil {
		return s, err
	}
	return s, json.Unmarshal([]byte(text), &s)
}

// Journal returns the last lines of the daemon's log.
func (h *Host) Journal(ctx context.Context, lines int) string {
	text, err := h.Exec(ctx, "journalctl", "-u", "supervisord", "--no-pager", "-o", "cat", "-n", fmt.Sprint(lines))
	if err != nil {
		return err.Error()
	}
	return text
}

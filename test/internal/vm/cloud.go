package vm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/supervisord/supervisord/test/internal/hosts"
)

// DpkgLock is the unit that holds dpkg's lock on a bare machine from its boot, as unattended-upgrades may.
const DpkgLock = "hold-dpkg.service"

// bareImage is like a provider's image: it has cloud-init, but no Docker, nginx, curl or package lists.
func bareImage(suite string) image {
	recipe := serverImage(suite).recipe
	recipe.Packages = "initramfs-tools,zstd,systemd-sysv,dbus,udev,openssh-server,iproute2,procps"
	recipe.Later = append(recipe.Later, "cloud-init")
	// Any other data source would probe for a metadata service.
	recipe.Files["etc/cloud/cloud.cfg.d/99-test.cfg"] = "datasource_list: [NoCloud]\nnetwork: {config: disabled}\n" +
		"apt: {preserve_sources_list: true}\n"
	recipe.Files["etc/apt/apt.conf.d/languages"] = "Acquire::Languages \"none\";\n"
	// Like a provider's private network, the test hosts are not reachable through the public interface.
	recipe.Files["etc/systemd/network/lan.network.d/private.conf"] = "[Route]\nDestination=198.18.0.0/15\nType=unreachable\n"
	recipe.Files["etc/systemd/system/"+DpkgLock] = `[Unit]
Before=cloud-config.service
[Service]
ExecStart=python3 -c 'import fcntl, signal; f = open("/var/lib/dpkg/lock-frontend", "w"); fcntl.lockf(f, fcntl.LOCK_EX); signal.pause()'
[Install]
WantedBy=cloud-config.service
`
	return image{recipe, settings + "chroot $1 systemctl enable " + DpkgLock + "\n"}
}

// StartBare boots a machine whose cloud-init reads user-data and meta-data from an HTTP server on a
// loopback port. It returns while the machine is still booting. The caller must Close it.
func StartBare(ctx context.Context, suite string, seedPort int) (*Machine, error) {
	// qemu forwards this address to loopback.
	return start(ctx, bareImage(suite), fmt.Sprintf("ds=nocloud;s=http://10.0.2.2:%d/", seedPort))
}

// Attach adds a second network interface to the running machine, which connects it to a fleet's network.
func (m *Machine) Attach(ctx context.Context, fleet *hosts.Fleet) error {
	bridge, address, err := fleet.Outlet(ctx)
	if err != nil {
		return err
	}
	network := "[Match]\nName=eth1\n[Network]\nAddress=" + address + "\n"
	if err := m.Write(ctx, "/etc/systemd/network/0-private.network", network); err != nil {
		return err
	}
	if _, err := m.Exec(ctx, "networkctl", "reload"); err != nil {
		return err
	}
	// The interface disappears with qemu.
	tap := fmt.Sprint("vm", m.qemu.Process.Pid)
	said, err := m.control("netdev_add tap,id=private,script=no,downscript=no,ifname="+tap, "device_add virtio-net-pci,netdev=private")
	if err != nil {
		return fmt.Errorf("add a network interface: %w", err)
	}
	if out, err := exec.CommandContext(ctx, "ip", "link", "set", tap, "master", bridge, "up").CombinedOutput(); err != nil {
		return fmt.Errorf("connect %s to %s: %w: %s; qemu said %q", tap, bridge, err, out, said)
	}
	return nil
}

func (m *Machine) monitor() string { return filepath.Join(m.dir, "monitor") }

// control runs commands in qemu's monitor, and returns its output.
func (m *Machine) control(commands ...string) (output string, err error) {
	conn, err := net.Dial("unix", m.monitor())
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	if err := conn.SetDeadline(time.Now().Add(2 * time.Minute)); err != nil {
		return "", err
	}
	if _, err := io.WriteString(conn, strings.Join(commands, "\n")+"\n"); err != nil {
		return "", err
	}
	// The monitor prints a prompt at first, and after each command.
	for buffer := make([]byte, 4096); strings.Count(output, "(qemu) ") <= len(commands); {
		n, err := conn.Read(buffer)
		if output += string(buffer[:n]); err != nil {
			return output, err
		}
	}
	return output, nil
}

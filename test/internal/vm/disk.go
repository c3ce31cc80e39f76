package vm

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/supervisord/supervisord/test/internal/hosts"
)

// image describes a disk. The script runs after the recipe, with the arguments of settings.
type image struct {
	recipe hosts.Recipe
	script string
}

// serverImage is a default Debian server with Debian's Docker and nginx packages.
func serverImage(suite string) image {
	packages := "initramfs-tools,zstd,systemd-sysv,dbus,udev,openssh-server,apparmor,docker.io,nginx-light,libnginx-mod-http-lua,iproute2,iptables,ca-certificates,procps,curl"
	if suite != hosts.Bookworm {
		packages += ",docker-cli"
	}
	recipe := hosts.Recipe{
		Suite: suite, Packages: packages,
		// Include only the modules needed to boot. By default, all are
		// included.
		Files: map[string]string{
			"etc/initramfs-tools/conf.d/modules": "MODULES=list\n",
			"etc/initramfs-tools/modules":        "virtio_pci\nvirtio_blk\next4\ncrc32c_generic\n",
		},
		Later: []string{"linux-image-amd64"},
	}
	// All packages are there, and long lists of others take minutes to read.
	return image{recipe, settings + ": > $1/etc/apt/sources.list\n"}
}

// Files in a disk's directory.
const (
	diskFile   = "disk.raw"
	kernelFile = "vmlinuz"
	initrdFile = "initrd.img"
	keyFile    = "key"
)

// diskSize is the size of the file system. The image file is sparse.
const diskSize = "8G"

// disk returns the directory with a disk image, its kernel and its SSH key. It
// builds them if necessary, which takes about three minutes.
func disk(ctx context.Context, i image) (dir string, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find a place for the disk: %w", err)
	}
	recipe := i.recipe
	dir = filepath.Join(cache, "supervisord-test-vm", fmt.Sprintf("%s-%s-%08x", recipe.Suite, recipe.Hash(), crc32.ChecksumIEEE([]byte(i.script))))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return "", err
	}
	work, err := os.MkdirTemp(filepath.Dir(dir), "new-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	root, made := filepath.Join(work, "root"), filepath.Join(work, "disk")
	if err := os.Mkdir(made, 0o700); err != nil {
		return "", err
	}
	if err := recipe.Install(ctx, root); err != nil {
		return "", err
	}
	for _, argv := range [][]string{
		{"ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "supervisord-test-vm", "-f", filepath.Join(made, keyFile)},
		{"sh", "-ec", i.script, "sh", root, filepath.Join(made, keyFile)},
		{"sh", "-ec", "cp -L $1/boot/vmlinuz-* $2; cp -L $1/boot/initrd.img-* $3", "sh", root, filepath.Join(made, kernelFile), filepath.Join(made, initrdFile)},
		{"mkfs.ext4", "-q", "-d", root, filepath.Join(made, diskFile), diskSize},
	} {
		if out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("make the disk: %s: %w: %s", argv[0], err, strings.TrimSpace(string(out)))
		}
	}
	return dir, os.Rename(made, dir)
}

// settings configures the installed system as a server. $1 is its root
// directory, and $2 the authorized SSH key.
const settings = `
echo vm > $1/etc/hostname
echo '127.0.0.1 localhost vm' > $1/etc/hosts
echo '/dev/vda / ext4 errors=remount-ro 0 1' > $1/etc/fstab
printf '[Match]\nName=en* eth*\n[Network]\nDHCP=yes\n' > $1/etc/systemd/network/lan.network
chroot $1 systemctl enable systemd-networkd
# An emulated processor is slow, and that is no failure.
echo 'SYSTEMD_BUS_TIMEOUT=3600' > $1/etc/environment
mkdir -p $1/etc/systemd/system.conf.d $1/etc/systemd/system/supervisord.service.d
printf '[Manager]\nDefaultTimeoutStartSec=1h\nDefaultTimeoutStopSec=1h\n' > $1/etc/systemd/system.conf.d/patient.conf
printf '[Service]\nWatchdogSec=1h\n' > $1/etc/systemd/system/supervisord.service.d/patient.conf
rm -rf $1/var/lib/apt/lists/*
rm -f $1/etc/resolv.conf
echo 'nameserver 10.0.2.3' > $1/etc/resolv.conf
install -d -m 700 $1/root/.ssh
install -m 600 $2.pub $1/root/.ssh/authorized_keys
`

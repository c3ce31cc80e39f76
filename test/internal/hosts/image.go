package hosts

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Bookworm is the suite for Debian 12 hosts.
const Bookworm = "bookworm"

// Recipe describes the contents of a host. Build results are named by its hash,
// so that they can be reused.
type Recipe struct {
	// Suite is the Debian release.
	Suite string
	// Packages is a comma-separated list installed with the base system. Files,
	// keyed by path, are written next. Later lists the packages installed last,
	// because the first step cannot configure them.
	Packages string
	Files    map[string]string
	Later    []string
	// Newer is a second suite. The Replace packages are installed from it with
	// their dependencies, and the Upgrade packages are downloaded to UpgradeDir
	// for a test to install.
	Newer            string
	Replace, Upgrade []string
	// Offered lists packages that are not installed, but that apt can install without a network.
	Offered []string
}

// UpgradeDir is the directory on a host with the packages of a newer Docker.
const UpgradeDir = "/root/upgrade"

const (
	version = "3"
	common  = "systemd-sysv,dbus,docker.io,nginx-light,libnginx-mod-http-lua,iproute2,iptables,ca-certificates,procps,curl,redis-server,nftables,openssh-server"
)

// ownSysctls lets Docker change the network sysctls of its host, which Docker
// 26 and later must do for each container. The rest of /proc/sys belongs to
// this machine and stays read-only.
const ownSysctls = `[Service]
ExecStartPre=/bin/sh -ec 'mountpoint -q /proc/sys/net || { mkdir -p /run/proc; mount -t proc proc /run/proc; mount --bind /run/proc/sys/net /proc/sys/net; }'
`

// noRegistries makes every request to a registry outside the test networks fail on the host, because
// nothing listens on the discard port.
const noRegistries = `[Service]
Environment=HTTP_PROXY=http://127.0.0.1:9 HTTPS_PROXY=http://127.0.0.1:9 NO_PROXY=198.18.0.0/15
`

// cgroupfsDriver is Docker's default on cgroup v1. On cgroup v2, Docker would let the host's systemd create
// the containers' cgroups, and then look for them at the root of this machine's hierarchy.
const cgroupfsDriver = `[Service]
Environment=DOCKER_OPTS=--exec-opt=native.cgroupdriver=cgroupfs
`

// recipeOf returns the recipe for a suite. "sid" is trixie with Docker and
// nginx from sid, because sid's systemd does not start on a machine with cgroup
// v1. If upgrades is set, the hosts get the packages of a newer Docker.
func recipeOf(suite string, upgrades bool) (Recipe, error) {
	r := Recipe{
		Suite: suite, Packages: common, Later: []string{"ufw", "firewalld"},
		Files: map[string]string{
			"etc/systemd/system/docker.service.d/sysctl.conf":     ownSysctls,
			"etc/systemd/system/docker.service.d/registries.conf": noRegistries,
		},
	}
	engine := []string{"docker.io", "docker-cli", "containerd"}
	switch suite {
	case Bookworm:
		r.Newer, r.Upgrade = "trixie", engine
	case "trixie":
		r.Packages += ",docker-cli"
		r.Newer, r.Upgrade = "sid", append(engine, "runc", "tini-static")
	case "sid":
		r.Suite, r.Packages = "trixie", r.Packages+",docker-cli"
		r.Newer, r.Upgrade = "sid", engine
		r.Replace = append(engine, "docker-buildx", "runc", "nginx-light", "libnginx-mod-http-lua")
	default:
		return Recipe{}, fmt.Errorf("hosts cannot be made of %q: want bookworm, trixie or sid", suite)
	}
	if !upgrades {
		r.Upgrade = nil
	}
	return r, nil
}

// image returns the name of a host image, building it if necessary, which takes
// about 90 seconds.
func image(ctx context.Context, r Recipe) (name string, err error) {
	_, unified, err := controlGroups()
	if err != nil {
		return "", err
	}
	if unified {
		r.Files["etc/systemd/system/docker.service.d/cgroups.conf"] = cgroupfsDriver
	}
	name = "supervisord-test-host:" + r.Hash()
	if _, err := run(ctx, nil, "docker", "image", "inspect", name); err == nil {
		return name, nil
	}
	dir, err := os.MkdirTemp("", "supervisord-host-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	root := filepath.Join(dir, "root")
	if err := r.Install(ctx, root); err != nil {
		return "", err
	}
	// The tests start Redis, sshd and the firewalls themselves.
	for _, unit := range []string{"redis-server", "ssh", "ufw", "firewalld"} {
		if err := os.Remove(filepath.Join(root, "etc/systemd/system/multi-user.target.wants", unit+".service")); err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", err
		}
	}
	tar := exec.CommandContext(ctx, "tar", "-C", root, "-c", ".")
	out, err := tar.StdoutPipe()
	if err != nil {
		return "", err
	}
	if err := tar.Start(); err != nil {
		return "", err
	}
	_, err = run(ctx, out, "docker", "import", "-", name)
	return name, errors.Join(err, tar.Wait())
}

// Hash returns a hash of the recipe.
func (r Recipe) Hash() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %+v", version, r))
	return hex.EncodeToString(sum[:6])
}

// Install creates a host's root file system in a directory that must not exist
// yet.
func (r Recipe) Install(ctx context.Context, root string) error {
	mirror, err := mirror()
	if err != nil {
		return err
	}
	if _, err := run(ctx, nil, "debootstrap", "--variant=minbase", "--include="+r.Packages, r.Suite, root, mirror); err != nil {
		return err
	}
	// Prevent packages from starting services, which would run on this machine.
	policy := filepath.Join(root, "usr/sbin/policy-rc.d")
	if err := os.WriteFile(policy, []byte("#!/bin/sh\nexit 101\n"), 0o755); err != nil {
		return err
	}
	for path, text := range r.Files {
		path = filepath.Join(root, path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			return err
		}
	}
	if len(r.Later) > 0 {
		if err := apt(ctx, root, r.Later...); err != nil {
			return err
		}
	}
	if len(r.Replace)+len(r.Upgrade) > 0 {
		if err := r.newer(ctx, root, mirror); err != nil {
			return err
		}
	}
	if len(r.Offered) > 0 {
		if err := offer(ctx, root, r.Offered); err != nil {
			return err
		}
	}
	return os.Remove(policy)
}

// newer installs the selected packages from the newer suite, plus only their
// dependencies.
func (r Recipe) newer(ctx context.Context, root, mirror string) error {
	list, pin := filepath.Join(root, "etc/apt/sources.list.d/newer.list"), filepath.Join(root, "etc/apt/preferences.d/newer")
	if err := errors.Join(
		os.WriteFile(list, []byte("deb "+mirror+" "+r.Newer+" main\n"), 0o644),
		os.WriteFile(pin, []byte("Package: *\nPin: release n="+r.Newer+"\nPin-Priority: 100\n"), 0o644),
	); err != nil {
		return err
	}
	// The package lists of a frozen mirror have expired.
	if _, err := run(ctx, nil, "chroot", root, "apt-get", "update", "-q", "-o", "Acquire::Check-Valid-Until=false", "-o", "Acquire::Check-Date=false"); err != nil {
		return err
	}
	if len(r.Replace) > 0 {
		if err := apt(ctx, root, append([]string{"-t", r.Newer}, r.Replace...)...); err != nil {
			return err
		}
	}
	if len(r.Upgrade) > 0 {
		download := `mkdir -p $1; cd $1; shift; apt-get download -o APT::Sandbox::User=root -t "$@"`
		if _, err := run(ctx, nil, "chroot", append([]string{root, "sh", "-ec", download, "sh", UpgradeDir, r.Newer}, r.Upgrade...)...); err != nil {
			return err
		}
	}
	// From here on, hosts need no network for their packages.
	return errors.Join(os.Remove(list), os.Remove(pin))
}

// apt installs packages in a host's root file system.
func apt(ctx context.Context, root string, packages ...string) error {
	argv := []string{root, "env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "install", "-y", "--no-install-recommends"}
	_, err := run(ctx, nil, "chroot", append(argv, packages...)...)
	return err
}

// mirror returns the Debian mirror that this machine uses, or Debian's default if the machine runs
// another distribution.
func mirror() (string, error) {
	files, err := filepath.Glob("/etc/apt/sources.list.d/*")
	if err != nil {
		return "", err
	}
	for _, file := range append(files, "/etc/apt/sources.list") {
		data, err := os.ReadFile(file)
		if err != nil {
			continue
		}
		// Either form: "URIs: http://… " or "deb [options] http://… suite".
		for line := range strings.Lines(string(data)) {
			words := strings.Fields(line)
			if len(words) < 2 || (words[0] != "URIs:" && words[0] != "deb") {
				continue
			}
			for _, w := range words[1:] {
				if strings.Contains(w, "://") && strings.HasSuffix(strings.TrimRight(w, "/"), "/debian") {
					return w, nil
				}
			}
		}
	}
	return "http://deb.debian.org/debian", nil
}

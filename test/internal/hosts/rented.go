package hosts

import (
	"context"
	"fmt"
)

// StartRented boots n hosts that resemble rented servers. Each has an outer interface with IPv4 and IPv6,
// ufw with only SSH allowed, needrestart, and a user named deploy with sudo. Docker and nginx are not
// installed, but apt finds them without a network. The caller must Close the fleet.
func StartRented(ctx context.Context, n int, suite string) (*Fleet, error) {
	return start(ctx, &Fleet{rented: true}, n, rentedRecipe(suite), 0)
}

// outerInterface makes the network sysctls writable, and derives the IPv6 address from the IPv4 address.
// A Docker network with IPv6 would turn on forwarding for this entire machine.
const outerInterface = `mkdir -p /run/proc
mount -t proc proc /run/proc
mount --bind /run/proc/sys/net /proc/sys/net
set -- $(ip -o -4 address show to 198.51.100.0/24 | tr './' '  ')
echo 0 >/proc/sys/net/ipv6/conf/lo/disable_ipv6
echo 0 >"/proc/sys/net/ipv6/conf/$2/disable_ipv6"
ip address add "2001:db8:$6::$7/64" dev "$2" nodad
`

const outerInterfaceUnit = `[Unit]
DefaultDependencies=no
Before=ufw.service network-pre.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -e /etc/outer-interface.sh
`

// firstBoot stands in for a provider's cloud-init.
const firstBoot = `useradd --create-home deploy
echo 'deploy ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/deploy
systemctl enable --now ssh ufw
ufw allow 22/tcp
ufw --force enable`

func rentedRecipe(suite string) Recipe {
	r := Recipe{
		Suite: suite, Packages: "systemd-sysv,dbus,iproute2,procps,openssh-server,sudo",
		Later: []string{"ufw", "needrestart", "nmap", "tcpdump"},
		Offered: []string{
			"docker.io", "apparmor", "ca-certificates", "curl", "nftables", "nginx", "wireguard-tools",
		},
		Files: map[string]string{
			"etc/outer-interface.sh":                              outerInterface,
			"etc/systemd/system/outer-interface.service":          outerInterfaceUnit,
			"etc/systemd/system/sysinit.target.d/outer.conf":      "[Unit]\nWants=outer-interface.service\n",
			"etc/systemd/system/docker.service.d/registries.conf": noRegistries,
		},
	}
	// Debian 11 stands in for Ubuntu 22.04, which has the same nginx, but not its Lua module.
	if suite == "bullseye" {
		return r
	}
	r.Offered = append(r.Offered, "nginx-light", "libnginx-mod-http-lua", "wireguard-go")
	if suite != Bookworm {
		r.Offered = append(r.Offered, "docker-cli")
	}
	return r
}

// offer replaces the package sources of a root file system with a directory that has the given packages.
func offer(ctx context.Context, root string, packages []string) error {
	const script = `mkdir -p /srv/packages/partial
apt-get install -y --download-only --no-install-recommends -o Dir::Cache::archives=/srv/packages "$@"
cd /srv/packages
for deb in *.deb; do
	name=${deb%%_*}.deb
	mv "$deb" "$name"
	dpkg-deb --field "$name"
	printf 'Filename: ./%s\nSize: %s\nSHA256: %.64s\n\n' "$name" "$(stat -c %s "$name")" "$(sha256sum "$name")"
done >Packages
echo 'deb [trusted=yes] file:/srv/packages ./' >/etc/apt/sources.list
apt-get clean
rm -r /var/lib/apt/lists/*`
	_, err := run(ctx, nil, "chroot", append([]string{root, "sh", "-ec", script, "sh"}, packages...)...)
	return err
}

// AddPrivateNetwork gives each of the Hosts a second interface without a default route, and sets its PrivateIP.
func (f *Fleet) AddPrivateNetwork(ctx context.Context) error {
	name := f.network() + "-private"
	prefix := fmt.Sprintf("10.77.%d.", f.number)
	if _, err := run(ctx, nil, "docker", "network", "create", "--internal", "--label", f.label(), "--subnet", prefix+"0/24", name); err != nil {
		return err
	}
	for n, h := range f.Hosts {
		h.PrivateIP = fmt.Sprint(prefix, 11+n)
		if _, err := run(ctx, nil, "docker", "network", "connect", "--ip", h.PrivateIP, name, h.container); err != nil {
			return err
		}
	}
	return nil
}

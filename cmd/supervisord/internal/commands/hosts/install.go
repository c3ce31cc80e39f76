package hosts

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/supervisor"
	"github.com/supervisord/supervisord/systemd"
)

// installation installs the daemon on this host.
type installation struct {
	// root is a prefix for every path, and "" on a real host. If it is set,
	// systemd and nginx are not called.
	root string
	// now starts the daemon. noNginx leaves nginx's configuration unchanged.
	now, noNginx bool
	// self is the path of the running binary.
	self string
	say  func(format string, args ...any)
}

// Installation paths.
const (
	unitPath  = "/etc/systemd/system/" + cli.UnitName
	nginxConf = "/etc/nginx/nginx.conf"
	// nginxOriginalConf is where the host's original configuration is saved.
	nginxOriginalConf = nginxConf + ".before-supervisord"
	// nginxDropIn is the drop-in for nginx's systemd unit.
	nginxDropIn = "/etc/systemd/system/nginx.service.d/supervisord.conf"
	// Paths used by the Debian package.
	packageUnit   = "/lib/systemd/system/" + cli.UnitName
	packageBinary = "/usr/bin/supervisord"
)

// Install returns the install command.
func Install(e cli.Env) *cobra.Command {
	i := installation{}
	var unitOnly bool
	var binary string
	c := &cobra.Command{
		Use:   "install",
		Short: "Install the daemon as a systemd service on this host",
		Long: `install copies this binary to ` + systemd.DefaultBinary + `, installs and enables
the systemd unit, and replaces nginx's main configuration with one that includes
the generated sites. The previous configuration is saved as
` + nginxOriginalConf + `. It also configures systemd to
restart nginx if it fails. To upgrade, run install again: the daemon restarts,
and containers and nginx keep running. A main configuration that includes the
generated sites is kept if you have edited it.

With --no-nginx, your nginx configuration is not changed, and it is tested with
the daemon's permissions. If nginx writes to paths that the unit does not allow,
they are allowed in ` + dropIn + `.

If a package installed the binary and the unit, they are not overwritten.`,
		Example: `  supervisord install
  supervisord install --no-nginx --now`,
		Args: cli.Want(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if unitOnly {
				_, err := e.Out.Write(systemd.Unit{Binary: binary}.Render())
				return err
			}
			var err error
			if i.self, err = os.Executable(); err != nil {
				return err
			}
			i.say = func(format string, args ...any) { fmt.Fprintf(e.Err, format+"\n", args...) }
			if err := i.do(cmd.Context()); err != nil || i.root != "" {
				return err
			}
			warnOfFirewall(cmd.Context(), e.Err, firewallOnHost, 80, 443)
			return nil
		},
	}
	c.Flags().StringVar(&i.root, "root", "", "install under this directory without changing systemd or nginx")
	c.Flags().BoolVar(&i.now, "now", false, "start the daemon")
	c.Flags().BoolVar(&i.noNginx, "no-nginx", false, "do not change the nginx configuration")
	c.Flags().BoolVar(&unitOnly, "print", false, "print the systemd unit instead of installing")
	c.Flags().StringVar(&binary, "binary", systemd.DefaultBinary, "with --print, the path of the binary in the unit")
	cli.GroupFlags(c, "Packaging flags", "print", "binary", "root")
	return c
}

func (i installation) do(ctx context.Context) error {
	if i.root == "" {
		if os.Geteuid() != 0 {
			return errors.New("must be run as root")
		}
		if _, err := os.Stat("/run/systemd/system"); err != nil {
			return errors.New("systemd is not running on this host; use --print to print the unit")
		}
	}
	packaged, err := i.packaged()
	if err != nil {
		return err
	}
	for _, dir := range []string{"/etc/supervisord", supervisor.DefaultOptions().Nginx.Dir} {
		if err := os.MkdirAll(i.root+dir, 0o755); err != nil {
			return err
		}
	}
	if !packaged {
		if err := i.program(); err != nil {
			return err
		}
		if err := i.write(unitPath, systemd.Unit{}.Render(), 0o644); err != nil {
			return err
		}
		if err := i.write("/etc/systemd/system/"+portsUnitName, systemd.PortsUnit(), 0o644); err != nil {
			return err
		}
	}
	if err := i.needrestart(); err != nil {
		return err
	}
	i.warnAboutSELinux()
	configure := i.nginx
	if i.noNginx {
		configure = i.allow
	}
	if err := configure(ctx); err != nil {
		return err
	}
	if i.root != "" {
		return nil
	}
	return i.enable(ctx)
}

// packaged reports whether this binary and its unit belong to a package, which
// is then responsible for upgrading them. A unit in /etc would permanently
// override the package's unit.
func (i installation) packaged() (bool, error) {
	self, err := filepath.EvalSymlinks(i.self)
	if err != nil {
		return false, err
	}
	if self != i.root+packageBinary {
		return false, nil
	}
	unit, err := os.ReadFile(i.root + packageUnit)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if _, err := os.Stat(i.root + unitPath); err == nil {
		return false, fmt.Errorf("%s overrides the packaged unit %s; remove it and %s", unitPath, packageUnit, systemd.DefaultBinary)
	}
	return strings.Contains(string(unit), packageBinary+" run"), nil
}

// program copies this binary to the path that the unit runs.
func (i installation) program() error {
	to := i.root + systemd.DefaultBinary
	if same, err := filepath.EvalSymlinks(i.self); err == nil && same == to {
		return nil
	}
	data, err := os.ReadFile(i.self)
	if err != nil {
		return err
	}
	return i.write(systemd.DefaultBinary, data, 0o755)
}

// write replaces a file atomically.
func (i installation) write(path string, data []byte, mode fs.FileMode) error {
	if err := durable.MkdirAllMode(filepath.Dir(i.root+path), 0o755); err != nil {
		return err
	}
	if err := durable.WriteFile(i.root+path, data, mode); err != nil {
		return err
	}
	i.say("wrote %s", i.root+path)
	return nil
}

// nginx replaces nginx's main configuration unless the operator has edited it, and
// restores the previous one if nginx rejects the new one.
func (i installation) nginx(ctx context.Context) error {
	i.luaModule(ctx)
	// Debian's unit does not restart nginx after it is killed.
	if err := i.write(nginxDropIn, systemd.Restarting(), 0o644); err != nil {
		return err
	}
	was, err := os.ReadFile(i.root + nginxConf)
	base := lbconfig.Base(i.nginxBase(ctx, was))
	switch {
	case err == nil && string(was) == string(base):
		return nil
	case errors.Is(err, fs.ErrNotExist):
		was = nil
	case err != nil:
		return err
	case isEdited(was):
		i.say("kept %s, which you have edited; to regenerate it, delete it and run install again", i.root+nginxConf)
		return i.allow(ctx)
	case !slices.Contains(generatedConfs, fingerprint(was)):
		if err := i.saveOriginal(was); err != nil {
			return err
		}
	}
	if err := i.write(nginxConf, base, 0o644); err != nil || i.root != "" {
		return err
	}
	if err := command(ctx, "nginx", "-t"); err != nil {
		if was == nil {
			return err
		}
		return errors.Join(fmt.Errorf("nginx rejected supervisord's main configuration; the previous one is restored: %w", err), i.write(nginxConf, was, 0o644))
	}
	return command(ctx, "systemctl", "reload-or-restart", "nginx")
}

// saveOriginal saves a main configuration that supervisord has not written. It overwrites no earlier copy.
func (i installation) saveOriginal(conf []byte) error {
	path := nginxOriginalConf
	for n := 2; cli.Exists(i.root + path); n++ {
		path = fmt.Sprintf("%s.%d", nginxOriginalConf, n)
	}
	return i.write(path, conf, 0o644)
}

// withoutLua lists the features that need nginx's Lua module, and where to get it.
const withoutLua = "nginx reloads whenever instances change, idle sites and previews never sleep on any host, slow downloads occupy " +
	"application workers, and requests ignore zones and the direct route to containers; " +
	"the nginx packages of Debian, and of Ubuntu 24.04 or later, have the module"

// luaModule installs nginx's Lua module from the system packages, if nginx also
// came from them. Otherwise it reports what is lost without the module.
func (i installation) luaModule(ctx context.Context) {
	if i.root == "" && !cli.Exists("/usr/lib/nginx/modules/ngx_http_lua_module.so") {
		i.addLuaModule(ctx, "/usr/bin/apt-get")
	}
}

// addLuaModule installs the module with the program apt, which may not exist.
func (i installation) addLuaModule(ctx context.Context, apt string) {
	const pkg = "libnginx-mod-http-lua"
	if !cli.Exists(apt) {
		// Such an nginx may have the module built in.
		i.say("unless nginx already has its Lua module, %s", withoutLua)
		return
	}
	// Use --no-remove so that an nginx from another source is not replaced.
	err := command(ctx, "env", "DEBIAN_FRONTEND=noninteractive", apt,
		"install", "--yes", "--quiet", "--no-remove", "--no-install-recommends", pkg)
	if err != nil {
		i.say("cannot install nginx's Lua module: %v\nwithout that module, %s", err, withoutLua)
		return
	}
	i.say("installed %s: instances change without a reload of nginx", pkg)
}

func (i installation) enable(ctx context.Context) error {
	if err := command(ctx, "systemctl", "daemon-reload"); err != nil {
		return err
	}
	if err := command(ctx, "systemctl", "enable", cli.UnitName, portsUnitName); err != nil {
		return err
	}
	if i.now {
		return command(ctx, "systemctl", "restart", cli.UnitName)
	}
	return command(ctx, "systemctl", "try-restart", cli.UnitName)
}

const (
	needrestartConf = "/etc/needrestart/conf.d/supervisord.conf"
	// needrestart runs needrestartHook instead of restarting nginx.
	needrestartHook = "/etc/needrestart/restart.d/nginx.service"
	needrestartMark = "# Generated by supervisord."
)

const needrestartConfText = needrestartMark + ` A restart would kill the update command of a round of maintenance.
$nrconf{override_rc}{qr(^supervisord-update-)} = 0;
`

// The daemon reads the marker. With /run/reboot-required, unattended-upgrades might reboot all hosts together.
const needrestartHookText = "#!/bin/sh\n" + needrestartMark + ` A restart of nginx without a drain would cut connections.
systemctl is-enabled --quiet ` + cli.UnitName + ` || exec systemctl restart nginx.service
echo "nginx was not restarted; to load the update, run: supervisord hosts maintain"
touch /run/supervisord-reboot-required
`

// needrestart leaves the restarts of nginx to maintenance, even if needrestart is installed later.
func (i installation) needrestart() error {
	if err := i.write(needrestartConf, []byte(needrestartConfText), 0o644); err != nil {
		return err
	}
	was, err := os.ReadFile(i.root + needrestartHook)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err == nil && !strings.Contains(string(was), needrestartMark) {
		i.say("kept your own %s", i.root+needrestartHook)
		return nil
	}
	return i.write(needrestartHook, []byte(needrestartHookText), 0o755)
}

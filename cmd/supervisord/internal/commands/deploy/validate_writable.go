package deploy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/systemd"
)

// service describes the write restrictions of the daemon's systemd service, for
// checking backup directories.
type service struct {
	// strict is set if everything is read-only except writable, a list of
	// directories as in ReadWritePaths.
	strict     bool
	writable   string
	privateTmp bool
}

// installedService returns this host's service, or the zero value if there is
// none.
func installedService(ctx context.Context) service {
	out, err := exec.CommandContext(ctx, "systemctl", "show", cli.UnitName, "--property=LoadState,ProtectSystem,ReadWritePaths,StateDirectory,PrivateTmp").Output()
	if err != nil {
		// Without systemd, no unit restricts the daemon.
		return service{}
	}
	return serviceOf(string(out))
}

// serviceOf parses the output of systemctl show.
func serviceOf(properties string) (s service) {
	loaded := false
	for line := range strings.Lines(properties) {
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		switch name {
		case "LoadState":
			loaded = value == "loaded"
		case "ProtectSystem":
			s.strict = value == "strict"
		case "PrivateTmp":
			s.privateTmp = value == "yes"
		case "ReadWritePaths":
			s.writable += " " + value
		case "StateDirectory":
			for dir := range strings.FieldsSeq(value) {
				s.writable += " /var/lib/" + dir
			}
		}
	}
	if !loaded {
		return service{}
	}
	return s
}

// cannotWrite returns the reason why the service cannot store files in dir, or
// nil if it can. The directory need not exist.
func (s service) cannotWrite(dir string) error {
	if s.privateTmp && (systemd.Writable("/tmp /var/tmp", dir)) {
		return errors.New("the systemd service has a private temporary directory, which is removed when it stops")
	}
	if s.strict && !systemd.Writable(s.writable, dir) {
		return fmt.Errorf("the systemd service cannot write there; allow it with ReadWritePaths=%s (systemctl edit supervisord)", dir)
	}
	for at := dir; ; at = filepath.Dir(at) {
		info, err := os.Stat(at)
		switch {
		case errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR):
			continue
		case err != nil:
			// Only the service's own account could check this.
			return nil
		case !info.IsDir():
			return fmt.Errorf("%s is not a directory", at)
		}
		return nil
	}
}

package supervisor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/host/docker/relays"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (s *Daemon) helperParts(own *relays.Engine) *node.HelperParts {
	s.helpers.Relays = own
	s.helpers.Tunnels = s.tunnelOptions(own).Root
	return &node.HelperParts{Engine: s.helpers, RenewHolder: s.data.RenewHolder}
}

// RenewHelpers implements api.HelperBackend.
func (s hostBackend) RenewHelpers(ctx context.Context) (api.HelperRenewal, error) {
	replaced, kept, err := s.node.Helpers.Renew(ctx)
	return api.HelperRenewal{Replaced: replaced, Kept: kept}, err
}

// clearTimeout limits clearRestartedHelpers, which delays the daemon's start.
const clearTimeout = 20 * time.Second

// clearRestartedHelpers disposes of the outdated helper containers that Docker has restarted after a reboot.
// It must run before any instance starts.
func (s *Daemon) clearRestartedHelpers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, clearTimeout)
	defer cancel()
	var binary unix.Stat_t
	if err := unix.Stat(runningBinary, &binary); err != nil {
		return fmt.Errorf("stat %s: %w", runningBinary, err)
	}
	holders, err := s.helpers.RemoveRestarted(ctx, time.Unix(binary.Ctim.Unix()))
	if len(holders) > 0 {
		err = errors.Join(err, s.data.RenewHolder(ctx))
	}
	return err
}

package balance

import (
	"context"
	"errors"
	"fmt"

	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// Activity returns nginx's report on the sites that may sleep, by service. The error wraps
// errors.ErrUnsupported if nginx does not use the Lua module.
func (b *Nginx) Activity(ctx context.Context) (map[string]lbconfig.SiteActivity, error) {
	sites, err := nginx.Activity(ctx, b.Status)
	// The mode can also be the result of a broken main file that the running nginx has not loaded.
	if mode := b.currentApplier().Mode(); err != nil && mode.Reloads {
		return nil, fmt.Errorf("holding requests is an %w for nginx without Lua: %s", errors.ErrUnsupported, mode.Why)
	}
	return sites, err
}

// Conditions returns nginx's report on the sites whose responses it judges, by service. The error is
// errors.ErrUnsupported if nginx does not use the Lua module.
func (b *Nginx) Conditions(ctx context.Context) (map[string]lbconfig.SiteCondition, error) {
	if b.currentApplier().Mode().Reloads {
		return nil, errors.ErrUnsupported
	}
	return nginx.Conditions(ctx, b.Status)
}

// Hear gives nginx the evidence of another host's nginx. Without the Lua module, nginx has no use for it.
func (b *Nginx) Hear(ctx context.Context, strikes string) error {
	if b.currentApplier().Mode().Reloads {
		return nil
	}
	return nginx.Hear(ctx, b.Status, strikes)
}

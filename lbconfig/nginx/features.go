package nginx

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

// Mode describes how instance changes reach nginx.
type Mode struct {
	// Reloads is set if every change reloads nginx, and Why gives the reason.
	Reloads bool
	Why     string
	// Uncounted is the reason why client requests are not counted, or "" if
	// they are.
	Uncounted string
}

// Mode returns how the last Config was applied.
func (a *Applier) Mode() Mode {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mode
}

// lua is the cached status of nginx's Lua module.
type lua struct {
	on bool
	// why is the reason that the module is not used. until is when the status
	// expires, or zero if it has not been checked.
	why   string
	until time.Time
}

const (
	// luaAbsent is how long a missing module is cached, since it may be
	// installed at any time.
	luaAbsent = 10 * time.Minute
	// luaFailed is how long the module is avoided after it has failed.
	luaFailed = 24 * time.Hour
)

// degrade applies a Config with every feature that this nginx supports. If a
// feature makes nginx fail and it serves without it, the feature is disabled.
func (a *Applier) degrade(ctx context.Context, cfg lbconfig.Config) (lbconfig.Outcome, error) {
	if err := a.learnLua(ctx); err != nil {
		return lbconfig.Outcome{}, fmt.Errorf("configuring nginx: %w", err)
	}
	cfg.IPv6, cfg.Instances = a.ipv6, a.instances()
	var uncounted string
	cfg.Supplement, uncounted = a.main.supplement(a.opts.AccessLog, a.opts.CacheDir)
	if len(sideFiles(cfg)) == 0 {
		// Previews have long names. Otherwise the sizes stay free for the operator to set.
		cfg.Supplement.Hashes = lbconfig.Hashes{}
	}
	outcome, err := a.relisten(ctx, cfg)
	if refused, is := errors.AsType[*ConfigError](err); is && strings.Contains(refused.Reason, `_size" directive is duplicate`) {
		// A file that only nginx can read sets a size.
		cfg.Supplement.Hashes = lbconfig.Hashes{}
		outcome, err = a.relisten(ctx, cfg)
	}
	if cfg.Instances != "" && mayDegrade(ctx, err) {
		less := cfg
		less.Instances = ""
		if second, again := a.apply(ctx, less); again == nil {
			a.lua = lua{why: "it failed with the Lua module: " + err.Error(), until: time.Now().Add(luaFailed)}
			a.log.Warn("nginx reloads whenever instances change", "why", a.lua.why)
			outcome, err = second, nil
		}
	}
	if cfg.IPv6 && mayDegrade(ctx, err) {
		// A custom server block or another program may be using the port.
		less := cfg
		less.IPv6 = false
		if second, again := a.apply(ctx, less); again == nil {
			a.ipv6 = false
			a.log.Warn("nginx failed with IPv6 and listens on IPv4 only", "err", err)
			outcome, err = second, nil
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mode = Mode{Reloads: !a.lua.on, Why: a.lua.why, Uncounted: uncounted}
	return outcome, err
}

// applyForVersion applies a Config with the features of the running nginx version. The
// version is known only once nginx serves a configuration from this package.
func (a *Applier) applyForVersion(ctx context.Context, cfg lbconfig.Config) (lbconfig.Outcome, error) {
	a.detectVersion(ctx)
	unknown := a.version == version{}
	outcome, err := a.apply(ctx, cfg)
	if refused, is := errors.AsType[*ConfigError](err); is && !a.testsOlder && newer.MatchString(refused.Reason) {
		a.testsOlder = true
		return a.apply(ctx, cfg)
	}
	if err != nil || !unknown {
		return outcome, err
	}
	if a.detectVersion(ctx); !a.supportsVersion(1, 25, 1) {
		return outcome, nil
	}
	second, err := a.applyForVersion(ctx, cfg)
	if err != nil || second.Changed {
		return second, err
	}
	return outcome, nil
}

// mayDegrade reports whether a retry with fewer features might succeed.
func mayDegrade(ctx context.Context, err error) bool {
	var refused *ConfigError
	return ctx.Err() == nil && (errors.As(err, &refused) || errors.Is(err, ErrNotServed))
}

// instances returns the value of Config.Instances for the running nginx.
func (a *Applier) instances() string {
	if !a.lua.on {
		return ""
	}
	return filepath.Join(a.store.root, "instances")
}

// needsLua holds the directives that nginx must accept, in addition to the main
// file, to run the Lua balancer.
const needsLua = "lua_shared_dict supervisord_instances 8m;\ninit_by_lua_block {\n}\ninit_worker_by_lua_block {\n}\n"

// learnLua checks whether nginx has the Lua module, if that is unknown or may
// have changed.
func (a *Applier) learnLua(ctx context.Context) error {
	if !a.opts.Lua {
		return nil
	}
	if _, err := a.generation(ctx); err == nil && time.Now().Before(a.lua.until) {
		return nil
	}
	// If nginx is not responding, the module may have been removed, and nginx
	// cannot start until the configuration stops using it.
	dir := filepath.Join(a.store.root, "lua-test")
	defer func() { _ = os.RemoveAll(dir) }() // the next test also removes it
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "lua.conf"), []byte(needsLua), 0o644)); err != nil {
		return err
	}
	if err := a.main.writeCopy(dir); err != nil {
		return err
	}
	err := a.process.Test(ctx, a.main.copyFile())
	var refused *ConfigError
	switch {
	case err == nil:
		a.lua = lua{on: true, until: time.Now().Add(luaFailed)}
	case errors.As(err, &refused) && strings.Contains(refused.Reason, "unknown directive"):
		a.lua = lua{why: a.main.whyNoLua(), until: time.Now().Add(luaAbsent)}
	case errors.As(err, &refused):
		a.lua = lua{why: "it rejects the Lua module: " + refused.Reason, until: time.Now().Add(luaAbsent)}
	default:
		return errors.Join(err, a.main.removeCopy())
	}
	return a.main.removeCopy()
}

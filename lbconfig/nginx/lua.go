package nginx

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

func luaFeature() *feature {
	return &feature{
		name:    "Lua",
		used:    regexp.MustCompile(`init_by_lua_block`),
		fault:   regexp.MustCompile(neededDirective.String() + `|"\w*_by_lua\w*"|_by_lua\S* error|resty\.core|Lua VM|exited on signal (?:4|6|7|11)\b`),
		failure: errListRejected,
		remove:  func(c *lbconfig.Config) { c.Instances = "" },
	}
}

// luaModule is the cached result of learnLua.
type luaModule struct {
	// missing is the reason that the module cannot be used, or "".
	missing string
	// lacksSet is set once nginx has rejected set_by_lua_block.
	lacksSet bool
	// next delays the next check.
	next backoff
}

const (
	// luaAbsent is the longest time that a missing module is cached, since it may be
	// installed at any time.
	luaAbsent = 10 * time.Minute
	// luaPresent is how long a working module is cached.
	luaPresent = 24 * time.Hour
)

// neededDirective matches a message about a directive of needsLua. The module omits the name of a duplicate init_by_lua.
var neededDirective = regexp.MustCompile(`^is duplicate in |lua_shared_dict|"init_(?:worker_)?by_lua\w*"`)

// needsLua holds the directives that nginx must accept, in addition to the main
// file, to run the Lua balancer.
const needsLua = "lua_shared_dict supervisord_instances 8m;\ninit_by_lua_block {\n}\ninit_worker_by_lua_block {\n}\n"

// learnLua checks whether nginx has the Lua module, if that is unknown or may
// have changed.
func (a *Applier) learnLua(ctx context.Context) error {
	if !a.opts.Lua {
		a.module.missing = "disabled by the operator"
		return nil
	}
	if _, err := a.generation(ctx); err == nil && a.module.next.waiting() {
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
	refused, isRefusal := errors.AsType[*ConfigError](err)
	switch {
	case err == nil:
		a.module = luaModule{next: backoff{until: time.Now().Add(luaPresent)}}
		return a.main.removeCopy()
	case !isRefusal:
		return errors.Join(err, a.main.removeCopy())
	case !neededDirective.MatchString(refused.Reason):
		// Another error in the main file is no evidence about the module.
	case strings.Contains(refused.Reason, "unknown directive"):
		a.module.missing = a.main.whyNoLua()
	default:
		a.module.missing = "it rejects the Lua module: " + refused.Reason
	}
	a.module.next.fail(luaAbsent)
	return a.main.removeCopy()
}

package nginx

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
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

// backoff delays the next attempt at something that has failed.
type backoff struct {
	failures int
	until    time.Time
}

const (
	firstRetry = 30 * time.Second
	// lastFeatureRetry is long because a failed attempt reloads nginx and delays other changes.
	lastFeatureRetry = time.Hour
)

func (b *backoff) waiting() bool { return time.Now().Before(b.until) }

// recent reports whether the last failure still lengthens the next delay.
func (b *backoff) recent() bool { return time.Since(b.until) < lastFeatureRetry }

func (b *backoff) fail(limit time.Duration) {
	if !b.recent() {
		b.failures = 0
	}
	b.failures++
	b.until = time.Now().Add(ctxtime.Backoff(b.failures, firstRetry, limit))
}

// feature is a part of the configuration that nginx can serve without.
type feature struct {
	name string
	// used matches a common file that has the feature.
	used *regexp.Regexp
	// fault matches nginx's messages about a failure of the feature.
	fault *regexp.Regexp
	// failure is an error that only the feature causes, or nil.
	failure error
	remove  func(*lbconfig.Config)

	// cause is the reason that the feature is suspended, or nil. The backoff delays the next attempt.
	backoff
	cause error
}

func ipv6Feature() *feature {
	return &feature{
		name: "IPv6",
		used: regexp.MustCompile(`listen \[::\]:`),
		// A custom server block or another program may be using the port.
		fault:  regexp.MustCompile(`\[::\]:\d+`),
		remove: func(c *lbconfig.Config) { c.IPv6 = false },
	}
}

// blamedBy reports whether nginx itself has named the feature as the cause of err. A timeout names nothing.
func (f *feature) blamedBy(err error) bool {
	if refused, is := errors.AsType[*ConfigError](err); is {
		return f.fault.MatchString(refused.Reason)
	}
	if failed, is := errors.AsType[*reportedError](err); is {
		return slices.ContainsFunc(failed.messages, f.fault.MatchString)
	}
	return f.failure != nil && errors.Is(err, f.failure)
}

// mayUse reports whether a feature is not suspended, or is due for another attempt. Only a running nginx
// can reject that attempt. A stopped nginx would fail to start.
func (a *Applier) mayUse(ctx context.Context, f *feature) bool {
	if f.cause == nil {
		return true
	}
	if f.waiting() {
		return false
	}
	_, err := a.generation(ctx)
	return err == nil
}

// degrade applies a Config with every feature that this nginx supports and that is not suspended.
func (a *Applier) degrade(ctx context.Context, cfg lbconfig.Config) (lbconfig.Outcome, error) {
	if err := a.learnLua(ctx); err != nil {
		return lbconfig.Outcome{}, fmt.Errorf("configuring nginx: %w", err)
	}
	var features []*feature
	cfg.Instances = ""
	if a.module.missing == "" && a.mayUse(ctx, a.lua) {
		cfg.Instances = filepath.Join(a.store.root, "instances")
		features = append(features, a.lua)
	}
	if cfg.IPv6 = a.opts.IPv6 && a.mayUse(ctx, a.ipv6); cfg.IPv6 {
		features = append(features, a.ipv6)
	}
	var uncounted string
	cfg.Supplement, uncounted = a.main.supplement(a.opts.AccessLog, a.opts.CacheDir)
	if len(sideFiles(cfg)) == 0 {
		// Previews have long names. Otherwise the sizes stay free for the operator to set.
		cfg.Supplement.Hashes = lbconfig.Hashes{}
	}
	outcome, err := a.attempt(ctx, cfg)
	if mayDegrade(ctx, err) {
		outcome, err = a.retry(ctx, cfg, features, outcome, err)
	}
	for _, f := range features {
		if err == nil && !f.waiting() {
			f.cause = nil
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mode = Mode{Uncounted: uncounted}
	if cfg.Instances == "" || a.lua.cause != nil {
		a.mode.Reloads = true
		a.mode.Why = cmp.Or(a.module.missing, fmt.Sprint("it failed with the Lua module, which will be retried: ", a.lua.cause))
	}
	return outcome, err
}

// attempt applies cfg, and omits the optional directives that this nginx rejects.
func (a *Applier) attempt(ctx context.Context, cfg lbconfig.Config) (lbconfig.Outcome, error) {
	cfg.SetByLua = !a.module.lacksSet
	outcome, err := a.relisten(ctx, cfg)
	if refused, is := errors.AsType[*ConfigError](err); is && strings.Contains(refused.Reason, `_size" directive is duplicate`) {
		// A file that only nginx can read sets a size.
		cfg.Supplement.Hashes = lbconfig.Hashes{}
		outcome, err = a.relisten(ctx, cfg)
	}
	for _, reason := range outcome.Rejected {
		if cfg.SetByLua && strings.Contains(reason, `unknown directive "set_by_lua_block"`) {
			a.module.lacksSet = true
			return a.attempt(ctx, cfg)
		}
	}
	return outcome, err
}

// retry continues after a failed attempt. It repeats the attempt, because the fault may have passed, and then
// suspends the suspects without which nginx serves.
func (a *Applier) retry(ctx context.Context, cfg lbconfig.Config, features []*feature, outcome lbconfig.Outcome, err error) (lbconfig.Outcome, error) {
	live, unread := a.store.current()
	if unread != nil {
		return outcome, errors.Join(err, unread)
	}
	inUse := func(f *feature) bool { return f.used.Match(live.files[lbconfig.CommonFile]) }
	// Clients lose nothing with a feature that is not in use, and a container's nginx has no log to name a cause.
	suspect := func(f *feature) bool { return f.blamedBy(err) || !inUse(f) }
	if !slices.ContainsFunc(features, suspect) {
		return outcome, err
	}
	evident := func(f *feature) bool { return !inUse(f) && (f.blamedBy(err) || f.recent()) }
	if !slices.ContainsFunc(features, evident) {
		outcome, err = a.attempt(ctx, cfg)
	}
	blamed := slices.ContainsFunc(features, func(f *feature) bool { return f.blamedBy(err) })
	suspects := slices.DeleteFunc(slices.Clone(features), func(f *feature) bool { return !suspect(f) })
	var choices [][]*feature
	for _, f := range suspects {
		if !blamed || f.blamedBy(err) {
			choices = append(choices, []*feature{f})
		}
	}
	if len(suspects) > 1 {
		choices = append(choices, suspects)
	}
	for _, omitted := range choices {
		if !mayDegrade(ctx, err) {
			break
		}
		less := cfg
		for _, f := range omitted {
			f.remove(&less)
		}
		if without, again := a.attempt(ctx, less); again == nil {
			a.suspend(omitted, err)
			return without, nil
		}
	}
	return outcome, err
}

func (a *Applier) suspend(features []*feature, cause error) {
	for _, f := range features {
		f.cause = cause
		f.fail(lastFeatureRetry)
		a.log.Warn("nginx failed with a feature and serves without it", "feature", f.name, "retry_at", f.until, "err", cause)
	}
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
	if a.detectVersion(ctx); !a.supportsVersion(1, 25, 1) && !a.limitsHTTP2() {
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

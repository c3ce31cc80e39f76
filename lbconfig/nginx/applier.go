package nginx

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

// Options configures an Applier. Zero values select the defaults.
type Options struct {
	// Root is the directory of configuration generations. The default is
	// /etc/nginx/supervisord.d.
	Root string
	// Conf is nginx's main file, which must include Root/current/*.conf. The
	// default is /etc/nginx/nginx.conf. Its directory must be writable, because
	// a temporary copy is placed there for testing.
	Conf string
	// ErrorLog is nginx's error log, whose tail explains a failed reload, or ""
	// if unknown.
	ErrorLog string
	// AccessLog is the log from which the daemon reads client responses.
	// CacheDir is the directory for Ingress.Static if the main file defines
	// none. Both are "" for an nginx that runs elsewhere.
	AccessLog, CacheDir string
	// AnswerWithin is the timeout for a new generation to respond. The default
	// is 10s.
	AnswerWithin time.Duration
	// PollEvery is the interval between polls for the generation. The default
	// is 3ms.
	PollEvery time.Duration
	// IPv6 makes a bare port also listen on IPv6. It is suspended if nginx fails
	// to serve with it.
	IPv6 bool
	// Lua makes nginx read the instances from a file without a reload, if it
	// has the Lua module.
	Lua bool
}

// Applier applies Configs one at a time.
type Applier struct {
	store   store
	main    mainConf
	process Process
	log     *slog.Logger
	opts    Options
	turn    chan struct{}
	// version is the version of the nginx last seen running.
	version version
	// testsOlder is set if the nginx binary that tests configurations rejects
	// features that the running nginx supports.
	testsOlder bool
	// unreachable holds the listeners that nginx failed to switch to, and
	// relistening delays the retry.
	unreachable []string
	relistening backoff
	lua, ipv6   *feature
	module      luaModule
	// workers caches the group that may read htpasswd files.
	workers workerGroup

	mu   sync.Mutex
	mode Mode
}

// NewApplier returns an Applier without changing anything yet. There must be
// only one per Root.
func NewApplier(opts Options, p Process, log *slog.Logger) *Applier {
	opts.Root = cmp.Or(opts.Root, "/etc/nginx/supervisord.d")
	opts.Conf = cmp.Or(opts.Conf, "/etc/nginx/nginx.conf")
	opts.AnswerWithin = cmp.Or(opts.AnswerWithin, 10*time.Second)
	opts.PollEvery = cmp.Or(opts.PollEvery, 3*time.Millisecond)
	return &Applier{
		store:   store{root: opts.Root},
		main:    mainConf{file: opts.Conf, root: opts.Root},
		process: p,
		log:     log,
		opts:    opts,
		turn:    make(chan struct{}, 1),
		lua:     luaFeature(),
		ipv6:    ipv6Feature(),
	}
}

// Apply makes nginx serve the Config and returns when only the new generation
// accepts connections. It works only from the files on disk and nginx's
// responses, so it can be repeated, canceled or killed at any point, and the
// next call continues from there.
//
// If nginx already serves the Config, ignoring its generation number, nothing
// is written or reloaded. A site that cannot be rendered or that nginx rejects
// keeps its last good file and is listed in Outcome.Rejected, while the other
// sites are applied. An error means that the Config is not confirmed to be
// active, and the Outcome holds what was determined before it:
//   - *ConfigError, *lbconfig.FieldError or ErrNoInclude: nothing has changed.
//   - ErrNotServed: the reload failed, and the files were rolled back to
//     what nginx serves.
//   - ErrNotRunning: the files are in place for when nginx starts.
//   - any other error, including a context error: retry the call.
//
// Concurrent calls are serialized in no particular order, so a caller with
// several Configs should pass only the latest.
func (a *Applier) Apply(ctx context.Context, cfg lbconfig.Config) (lbconfig.Outcome, error) {
	select {
	case a.turn <- struct{}{}:
	case <-ctx.Done():
		return lbconfig.Outcome{}, fmt.Errorf("waiting to configure nginx: %w", ctx.Err())
	}
	defer func() { <-a.turn }()

	return a.degrade(ctx, cfg)
}

// apply makes one attempt to apply cfg.
func (a *Applier) apply(ctx context.Context, cfg lbconfig.Config) (lbconfig.Outcome, error) {
	start := time.Now()
	r, err := a.begin(ctx, cfg)
	if err != nil {
		return lbconfig.Outcome{}, fmt.Errorf("configuring nginx: %w", err)
	}
	outcome, err := r.run(ctx)
	outcome.Rejected = r.rejected
	outcome.Answered = since(start, r.answered)
	outcome.Settled = since(start, r.settled)
	if err != nil {
		return outcome, fmt.Errorf("configuring nginx: %w", err)
	}
	if outcome.Changed {
		a.log.Info("nginx loaded a new configuration", "generation", outcome.Generation,
			"answered", outcome.Answered, "settled", outcome.Settled, "rejected", len(outcome.Rejected))
	}
	return outcome, nil
}

// since returns the time from start to end, or 0 if end is zero.
func since(start, end time.Time) time.Duration {
	if end.IsZero() {
		return 0
	}
	return end.Sub(start)
}

package dump

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/backup"
)

// Execer runs commands where a database runs.
type Execer interface {
	// Exec runs a command to completion and returns its exit code. If Stdin is
	// nil, the command gets an empty standard input that stays open until the
	// context is done or this process exits.
	Exec(ctx context.Context, c Command) (exitCode int, err error)
}

// Command is a command to run. Output to nil writers is discarded.
type Command struct {
	Argv []string
	// Env holds NAME=value entries to add to the command's environment.
	Env            []string
	Stdin          io.Reader
	Stdout, Stderr io.Writer
}

// Engine is one kind of database.
type Engine interface {
	backup.Dumper
	Restorer
	// Ready returns nil if the database accepts commands.
	Ready(ctx context.Context) error
	// CheckRestore reports whether the server and its account allow the databases in c to be restored in place.
	// It changes nothing. If they do not, the error wraps ErrCannotRestore or ErrReplica and names the remedy.
	CheckRestore(ctx context.Context, c backup.Content) error
	// Swap replaces the live databases with the copy that Load stored under into,
	// and describes where the old data is. It may be called on another
	// Engine than Load, and after a restart of the server. It renames databases or tables. Redis
	// instead reloads its data, using disk space that Load has reserved.
	//
	// Swap is repeatable until Drop: it finishes an interrupted swap, and changes nothing if the
	// swap is complete. It fails if the copy is missing and was never swapped in. If into
	// does not start with RestorePrefix, only an unfinished swap is repeatable.
	//
	// If the error wraps ErrSwapUnfinished, call Swap again. After any other error except
	// ErrIncomplete, the old data is entirely in use.
	Swap(ctx context.Context, into string, c backup.Content) (old string, err error)
}

// Restorer restores the databases of a dump alongside the live ones.
type Restorer interface {
	// Load restores the databases listed in c into new databases. A single
	// database is named into, and several are named into_1, into_2 and so on.
	// It is an error if such a name exists. The notes list what was not
	// restored. The copy is stored on disk, and the live data is unchanged.
	Load(ctx context.Context, dump io.Reader, c backup.Content, into string) (notes []string, err error)
	// Check compares the result of Load with what was dumped. It returns
	// ErrMismatch if they differ, and ErrUncounted if they cannot be compared.
	Check(ctx context.Context, c backup.Content, into string) error
	// Drop removes the databases that Load created, complete or not. It
	// succeeds if they do not exist. It first stops the clients of an interrupted Load.
	Drop(ctx context.Context, into string) error
}

// Options identifies a database and configures its tools.
type Options struct {
	// Engine is "postgres", "mysql", "mariadb" or "redis".
	Engine string
	// Database is the only database to back up. By default, all are backed up.
	Database string
	// Command is the server's command line, if known. It may contain the Redis
	// password.
	Command []string
	// Password is the password if the database's environment lacks it. It is
	// passed in the commands' environment.
	Password string
	// PasswordVariable names another variable in the database's environment
	// that holds the password.
	PasswordVariable string
	// Config is the path, where the database runs, of a Redis configuration
	// file that contains the password.
	Config string
	// LowPriority runs the tools at low priority.
	LowPriority bool
	// Cores is the host's core count; 0 means 1. A dump of a large database
	// reads tables in parallel on half of the cores, and a restore uses all
	// of them.
	Cores int
	// Large is the minimum size in bytes of a large database. The default is 1
	// GiB.
	Large int64
	// Scratch is set if the server exists only for one restore. Databases are
	// then loaded under their original names and replace those created by the
	// image.
	Scratch bool
	// Fresh is set if the server is new and has not been written to. Databases
	// created by the image are then not preserved when a restored database
	// replaces them.
	Fresh bool
	// Copy is set if the server that the backup came from stays in use. Swap then disables
	// the scheduled jobs of PostgreSQL databases, unless that server was a replica.
	Copy bool
	// NoPasswords keeps the password hashes in the backup from the server. Missing PostgreSQL roles
	// are created without a password, and missing MySQL accounts are not created.
	NoPasswords bool
	// Strict makes Swap return ErrIncomplete for faults that it otherwise only describes.
	Strict bool
	// Port is the port that the server listens on inside its container. Zero and the
	// engine's default port both defer to the container's environment.
	Port int
	// Stall is how long a step may make no progress before it fails with ErrStalled.
	// The default is 10 minutes.
	Stall time.Duration
}

// ErrUnknownEngine indicates an unsupported database engine.
var ErrUnknownEngine = errors.New("unknown database engine")

// variablePattern matches variable names that are safe to expand in a shell.
var variablePattern = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// New returns the Engine selected by o.
func New(o Options, at Execer) (Engine, error) { return newWatched(o, at, make(sharedShell, 1)) }

func newWatched(o Options, at Execer, shell sharedShell) (Engine, error) {
	d, err := newDriver(o, at, shell)
	if err != nil {
		return nil, err
	}
	return watched{d}, nil
}

// driver is an Engine without a stall limit.
type driver interface {
	Engine
	base() tools
	// working reports whether the server is busy with one of this package's commands,
	// as opposed to idle or waiting for a lock.
	working(ctx context.Context, probe tools) bool
}

// newDriver returns the driver selected by o. The caller must close shell, which may be nil.
func newDriver(o Options, at Execer, shell sharedShell) (driver, error) {
	if o.PasswordVariable != "" && !variablePattern.MatchString(o.PasswordVariable) {
		return nil, fmt.Errorf("invalid environment variable name %q", o.PasswordVariable)
	}
	o.Large, o.Stall = cmp.Or(o.Large, 1<<30), cmp.Or(o.Stall, defaultStall)
	if o.Port == map[string]int{"postgres": 5432, "redis": 6379}[o.Engine] {
		o.Port = 0
	}
	t := tools{Options: o, at: at, moved: new(atomic.Int64), overTCP: new(atomic.Bool), shell: shell}
	switch o.Engine {
	case "postgres":
		return &postgres{tools: t}, nil
	case "mysql", "mariadb":
		return &mysql{tools: t}, nil
	case "redis":
		password, script := passwordOf(o.Command)
		t.Password = cmp.Or(password, o.Password)
		t.passwordScript = script
		t.Config = cmp.Or(configOf(o.Command), o.Config)
		return &redis{t}, nil
	}
	return nil, fmt.Errorf("%w %q", ErrUnknownEngine, o.Engine)
}

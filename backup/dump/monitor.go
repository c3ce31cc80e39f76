package dump

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
)

// Activity describes how busy a database server is.
type Activity struct {
	Version string
	// Connections is the number of open connections. Max is the server's limit,
	// or 0 if it does not report one. Of Max, Reserved connections are for
	// administrators.
	Connections, Max, Reserved int
	// Clients groups the connections that the account may see by address and
	// state.
	Clients []Client
	// Size is the total size of all databases in bytes. MaxSize is the limit,
	// if any.
	Size, MaxSize int64
	// Slow is the number of statements that have been running for more than
	// SlowAfter.
	Slow int
	// SlowStatements lists the ten oldest slow statements. Only PostgreSQL reports them.
	SlowStatements []SlowStatement
	// SlowTotal is the server's own count of slow statements, or -1 if it has
	// none.
	SlowTotal int64
	// Lag is how far a replica is behind its primary, or nil if the server is
	// not a replica.
	Lag *time.Duration
	// Replicas lists the server's replicas.
	Replicas []Replica
}

// Client is a group of connections to a server with the same address and state.
type Client struct {
	// Address is an IP address, or a hostname if the server resolves names. It
	// is empty for local connections.
	Address string
	// State is "active", "idle", "idle in transaction", or "unknown" if the
	// account may not see it.
	State       string
	Connections int
}

// SlowStatement is a statement that has been running for more than SlowAfter.
type SlowStatement struct {
	PID int
	// Client is as Client.Address.
	Client, Application string
	Seconds             float64
	// Blocked is set if the statement is waiting for a lock.
	Blocked bool
	// Text has no comments, and "?" for each literal value. It may be truncated.
	Text string
}

// Replica is a replica of a database server.
type Replica struct {
	Address string
	// State is the state that the server reports, such as "streaming" or
	// "online".
	State string
	Lag   time.Duration
}

// SlowAfter is the duration after which a running statement counts as slow.
const SlowAfter = 5 * time.Second

// Monitor polls a server's activity. A long-lived shell next to the server runs
// the client for each poll, which costs a hundredth of a new exec in the
// container. No connection is held between polls, because that would block a
// smart shutdown of PostgreSQL.
type Monitor struct {
	activity
	ctx  func() (context.Context, context.CancelFunc)
	open func(context.Context) *session

	session *session
	end     context.CancelFunc
	// untilSize is the number of polls before the next size query.
	untilSize int
	// size and maxSize are cached from the last size query.
	size, maxSize int64
}

// activity is the engine-specific part of a Monitor.
type activity interface {
	// look returns a script that defines the shell function look, which prints
	// the server's activity and, if $what is "all", its size.
	look() (script string, args []string)
	// read parses the output of look.
	read(lines []string) (Activity, error)
}

// NewMonitor returns a Monitor for a server. Its commands run until the context
// is done or Close is called. It is not safe for concurrent use.
func NewMonitor(ctx context.Context, o Options, at Execer) (*Monitor, error) {
	e, err := newDriver(o, at, nil)
	if err != nil {
		return nil, err
	}
	return monitor(ctx, e), nil
}

// NewOutsideMonitor is like NewMonitor but for an external database.
func NewOutsideMonitor(ctx context.Context, o Options, at Outside) (*Monitor, error) {
	e, err := NewOutside(o, at)
	if err != nil {
		return nil, err
	}
	return monitor(ctx, e.(watched).driver), nil
}

func monitor(ctx context.Context, e driver) *Monitor {
	m := &Monitor{ctx: func() (context.Context, context.CancelFunc) { return context.WithCancel(ctx) }}
	var t tools
	switch e := e.(type) {
	case *postgres:
		m.activity = pgActivity{e.Database}
		t = e.tools
	case *mysql:
		m.activity = myActivity{}
		t = e.tools
	case *redis:
		m.activity = redisActivity{}
		t = e.tools
	}
	m.open = func(ctx context.Context) *session {
		script, args := m.look()
		return t.open(ctx, script+pollScript, args...)
	}
	return m
}

// pollScript runs look for each nonempty input line and ends the response with
// the marker from that line. File descriptor 3 may hold the credentials.
const pollScript = `
set -f
exec 5>&1
while read -r what mark; do
	[ -n "$what" ] || continue
	message=$(look 2>&1 >&5 5>&-) || printf '%s %s %s\n' "$mark" "$?" "$(echo $message)"
	printf '%s\n' "$mark"
done
`

// A size query makes the server stat every file. The number of polls from one query to the next
// is therefore the query's duration divided by sizeCostPerPoll, within these limits.
const (
	minSizeEvery    = 4
	maxSizeEvery    = 20
	sizeCostPerPoll = 150 * time.Millisecond
)

// start starts the shell unless it is running.
func (m *Monitor) start() {
	if m.session == nil {
		own, end := m.ctx()
		m.session = m.open(own)
		m.end = end
		m.untilSize = 0
	}
}

// Look polls the server. After an error, the next call starts over.
func (m *Monitor) Look(ctx context.Context) (Activity, error) {
	m.start()
	what := "some"
	if m.untilSize == 0 {
		what = "all"
	}
	began := time.Now()
	lines, err := m.session.say(ctx, what+" "+m.session.mark+"\n")
	if err != nil {
		m.Close()
		return Activity{}, err
	}
	if err := failed(lines, m.session.mark); err != nil {
		// Query the sizes again on the next poll.
		m.untilSize = 0
		return Activity{}, err
	}
	a, err := m.read(lines)
	if err != nil {
		m.untilSize = 0
		return a, err
	}
	if what == "all" {
		m.size = a.Size
		m.maxSize = a.MaxSize
		m.untilSize = min(max(int(time.Since(began)/sizeCostPerPoll), minSizeEvery), maxSizeEvery)
	}
	m.untilSize--
	a.Size = m.size
	a.MaxSize = m.maxSize
	return a, nil
}

// failed returns the error that the script printed if look failed.
func failed(lines []string, mark string) error {
	for _, line := range lines {
		rest, ok := strings.CutPrefix(line, mark+" ")
		if !ok {
			continue
		}
		code, words, _ := strings.Cut(rest, " ")
		n, err := strconv.Atoi(code)
		if err != nil {
			return fmt.Errorf("parse exit code %q: %w", code, err)
		}
		return &ToolError{Code: n, Words: text.Head(words, maxStderr)}
	}
	return nil
}

// Close stops the commands and waits for them to exit.
func (m *Monitor) Close() {
	if m.session != nil {
		m.end()
		m.session.close()
		m.session = nil
	}
}

var errNoAnswer = errors.New("the database returned no activity statistics")

func seconds(s float64) *time.Duration {
	d := time.Duration(s * float64(time.Second))
	return &d
}

package apitest

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Secret is the value of the example's environment variables. It must not
// appear in any response.
const Secret = "correct-horse-battery-staple"

// Epoch returns the initial time of the backend's clock.
func Epoch() time.Time { return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC) }

// ErrNoLeader is returned for commits on a backend without a leader.
var ErrNoLeader = errors.New("commit: there is no leader")

// Backend implements all interfaces of an api.Backend. All its methods are safe
// for concurrent use.
type Backend struct {
	mu       sync.Mutex
	cluster  state.Cluster
	changed  chan struct{}
	now      time.Time
	local    api.Local
	reports  []api.HealthReport
	points   map[string][]api.Point
	logs     map[string][]string
	leader   bool
	foreign  []state.Candidate
	pulls    []api.ImagePull
	failWith error
	// shortfalls and brokenPages are what the project lacks.
	shortfalls, brokenPages []api.Shortfall
}

// API returns b in the form that api.Handler accepts.
func (b *Backend) API() server.Backend {
	return server.Backend{
		ClusterBackend: b, HostBackend: b, InstanceBackend: b, ReleaseBackend: b,
		AdoptionBackend: b, TaskBackend: b, CertBackend: b, TokenBackend: b, CacheBackend: b, HistoryBackend: b, NotifyBackend: b,
		ReadinessBackend: b, PreviewBackend: b, ProjectBackend: b, MigrationBackend: migrations{},
	}
}

// New returns a backend with an empty cluster.
func New() *Backend {
	return &Backend{
		cluster: state.New(), changed: make(chan struct{}), now: Epoch(), leader: true,
		points: map[string][]api.Point{}, logs: map[string][]string{},
	}
}

// Now returns the time of the backend's clock.
func (b *Backend) Now() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.now
}

// Advance moves the clock forward by d.
func (b *Backend) Advance(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.now = b.now.Add(d)
}

// LoseLeader makes every commit fail from now on.
func (b *Backend) LoseLeader() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.leader = false
	b.local.Raft.IsLeader, b.local.Raft.Leader = false, ""
}

// FailLogs makes every log stream end with err.
func (b *Backend) FailLogs(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failWith = err
}

// SetLocal modifies the host's local data.
func (b *Backend) SetLocal(change func(*api.Local)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change(&b.local)
}

// Report adds a health report.
func (b *Backend) Report(r api.HealthReport) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reports = append(b.reports, r)
}

// Current implements api.ClusterBackend.
func (b *Backend) Current() (state.Cluster, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.cluster, b.changed
}

// Propose implements api.Backend. It round-trips the commands through the Raft
// log encoding and applies them with state.Apply at the backend's time.
func (b *Backend) Propose(ctx context.Context, cmds ...state.Command) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.leader {
		return ErrNoLeader
	}
	data, err := state.Encode(state.Proposal{At: b.now, Commands: cmds})
	if err != nil {
		return err
	}
	p, err := state.Decode(data)
	if err != nil {
		return err
	}
	next, refused := state.Apply(b.cluster, b.cluster.Index+1, p)
	b.cluster = next
	close(b.changed)
	b.changed = make(chan struct{})
	return state.Refused(refused)
}

// Must proposes cmds and panics if any is rejected.
func (b *Backend) Must(cmds ...state.Command) {
	if err := b.Propose(context.Background(), cmds...); err != nil {
		panic(fmt.Sprintf("apitest: %v", err))
	}
}

// Local implements api.Backend.
func (b *Backend) Local() api.Local {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.local
}

// Reports implements api.Backend.
func (b *Backend) Reports() []api.HealthReport {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append([]api.HealthReport(nil), b.reports...)
}

// Points implements api.Backend.
func (b *Backend) Points(_ context.Context, q api.PointsQuery) ([]api.Point, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []api.Point
	for _, p := range b.points[q.Instance] {
		if !p.At.Before(q.From) && !p.At.After(q.To) {
			out = append(out, p)
		}
	}
	return out, nil
}

// Logs implements api.Backend. It writes the stored lines, each of which starts
// with a timestamp. Lines with "!" after the timestamp go to stderr. nginx logs
// are keyed by the concatenated host, log and service names.
func (b *Backend) Logs(ctx context.Context, q api.LogQuery, stdout, stderr io.Writer) error {
	b.mu.Lock()
	lines, err := b.logs[q.Instance+q.Host+q.Nginx+q.Service], b.failWith
	b.mu.Unlock()
	if q.Tail > 0 && len(lines) > q.Tail {
		lines = lines[len(lines)-q.Tail:]
	}
	for _, line := range lines {
		stamp, text, _ := strings.Cut(line, " ")
		if at, err := time.Parse(time.RFC3339Nano, stamp); err != nil || at.Before(q.Since) {
			continue
		}
		out := stdout
		if rest, isErr := strings.CutPrefix(text, "!"); isErr {
			text, out = rest, stderr
		}
		if q.Timestamps {
			text = stamp + " " + text
		}
		if _, err := io.WriteString(out, text+"\n"); err != nil {
			return err
		}
	}
	if q.Follow && err == nil {
		<-ctx.Done()
		return ctx.Err()
	}
	return err
}

// Session implements api.InstanceBackend. It supports the commands "cat", which
// copies its input, "size", which prints the terminal size, "fail", and "exit"
// with a code. Every path is a file that contains its own name. A one-off container prints its arguments.
func (b *Backend) Session(ctx context.Context, o session.Order, in <-chan session.Frame, out *session.Writer) (code int, err error) {
	stdout := out.As(session.FrameOutput)
	switch {
	case o.Once != nil:
		_, err = fmt.Fprintln(stdout, strings.Join(o.Once.Command.Argv, " "))
		return 0, err
	case o.Stat != "":
		return 0, out.Value(session.FrameOutput, session.File{Instance: o.Instance, Exists: true, Dir: strings.HasSuffix(o.Stat, "/")})
	case o.Read != "":
		archive := tar.NewWriter(stdout)
		err := archive.WriteHeader(&tar.Header{Name: path.Base(o.Read), Mode: 0o644, Size: int64(len(o.Read))})
		_, err2 := io.WriteString(archive, o.Read)
		return 0, errors.Join(err, err2, archive.Close())
	case o.Write != "" || o.Run.Argv[0] == "cat":
		for f := range in {
			if f.Kind == session.FrameInputEnd {
				return 0, nil
			}
			if _, err := stdout.Write(f.Data); o.Run != nil && err != nil {
				return 0, err
			}
		}
		return 0, ctx.Err()
	}
	switch argv := o.Run.Argv; argv[0] {
	case "size":
		_, err = fmt.Fprintf(stdout, "%t %dx%d\n", o.Run.Terminal, o.Run.Size.Width, o.Run.Size.Height)
	case "fail":
		_, err = io.WriteString(out.As(session.FrameErrors), "it has failed\n")
		code = 1
	case "exit":
		code, err = strconv.Atoi(argv[1])
	default:
		err = fmt.Errorf("%s: executable file not found", argv[0])
	}
	return code, err
}

// Say appends a line, which must start with a timestamp, to the log of the
// instance with the given ID.
func (b *Backend) Say(instance, line string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.logs[instance] = append(b.logs[instance], line)
}

// Alert configures two receivers and raises an alert.
func (b *Backend) Alert() {
	c, _ := b.Current()
	spec := c.Spec
	spec.Hash += "-alerts"
	spec.Notify.Receivers = map[string]state.Receiver{
		"ops": {Type: state.ReceiverWebhook, URL: "https://example.com/hook"}, "broken": {Type: state.ReceiverSlack, URLFile: "/etc/slack"},
	}
	b.Must(state.SetSpec{Base: c.Spec.Revision, Spec: spec}, state.RaiseAlert{Alert: state.Alert{
		Key: "service_down", Subject: "service worker", Severity: state.SeverityError, Since: b.Now().Add(-time.Minute),
		Summary: "worker is down: exited with code 1", Hint: "supervisord logs worker",
	}})
}

// TestNotifications implements api.NotifyBackend. Delivery to a receiver named
// "broken" fails.
func (b *Backend) TestNotifications(_ context.Context, name string) (map[string]error, error) {
	c, _ := b.Current()
	results := map[string]error{}
	for to := range c.Spec.Notify.Receivers {
		if name != "" && name != to {
			continue
		}
		results[to] = nil
		if to == "broken" {
			results[to] = errors.New("the receiver responded with 404 Not Found")
		}
	}
	if len(results) == 0 {
		return nil, fmt.Errorf("there is no receiver %q in x-supervisor.notify", name)
	}
	return results, nil
}

// NewToken implements api.Backend. The token is derived from ttl.
func (b *Backend) NewToken(ctx context.Context, ttl time.Duration, hosts int) (api.NewToken, error) {
	c, _ := b.Current()
	if c.Authority == (state.Authority{}) {
		return api.NewToken{}, api.ErrClosedCluster
	}
	t := api.NewToken{
		ID: "t" + ttl.String(), Token: "SVD1-t" + ttl.String() + "-secret-print",
		Address: "10.0.0.1:7946", Expires: b.Now().Add(ttl),
	}
	return t, b.Propose(ctx, state.AddToken{ID: t.ID, Hash: "hash", Expires: t.Expires, Hosts: hosts})
}

// PurgeCache implements api.Backend. Each host purges one cached response.
func (b *Backend) PurgeCache(context.Context, string, string) ([]exchange.Purged, error) {
	c, _ := b.Current()
	var all []exchange.Purged
	for h := range c.Hosts.Values() {
		p := exchange.Purged{Host: h.Name, Answers: 1}
		if h.IsLost() {
			p = exchange.Purged{Host: h.Name, Error: "the host is lost"}
		}
		all = append(all, p)
	}
	return all, nil
}

// pull records that a host pulled an image.
func (b *Backend) pull(image string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pulls = append(b.pulls, api.ImagePull{Host: "alpha", Image: image, Began: b.now, Ended: b.now, Layers: []api.ImageLayer{
		{ID: "a3ed95caeb02", Phase: exchange.LayerPresent},
		{ID: "5f70bf18a086", Phase: exchange.LayerComplete, Done: 40 << 20, Size: 40 << 20},
	}})
}

// Deploy implements api.Backend. The text is not parsed; a different text
// yields a different spec.
func (b *Backend) Deploy(ctx context.Context, d api.Deploy) (done exchange.Deployment, err error) {
	c, _ := b.Current()
	spec, _, err := b.Preview(ctx, c, d)
	if done.Revision = c.Spec.Revision; err != nil || spec.Hash == c.Spec.Hash {
		return done, err
	}
	for service, image := range d.Images {
		if c.Spec.Services[service].Container.Image != image {
			b.pull(image)
		}
	}
	done.Revision++
	return done, b.Propose(ctx, state.SetSpec{Spec: spec, Base: c.Spec.Revision, Host: "alpha", By: d.By})
}

// Preview implements api.PreviewBackend.
func (b *Backend) Preview(_ context.Context, c state.Cluster, d api.Deploy) (state.Spec, []string, error) {
	if strings.HasPrefix(d.Text, "wrong") {
		return state.Spec{}, nil, &api.Error{Status: http.StatusUnprocessableEntity, Message: "docker-compose.prod.yml:1:1: wrong"}
	}
	spec := c.Spec
	spec.Services = maps.Clone(spec.Services)
	if d.Text != "" {
		spec.Source, spec.Hash = d.Text, d.Text
	}
	for service, image := range d.Images {
		s := spec.Services[service]
		if s.Container.Image == image {
			continue
		}
		s.Container.Image, s.Hash = image, image
		spec.Services[service] = s
		spec.Hash += image
	}
	return spec, nil, nil
}

package server

import (
	"context"
	"errors"
	"io"
	"iter"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// logs serves GET /v1/logs/{service}. It writes the log lines of all instances of a
// service, each prefixed with the instance name. GET /v1/logs covers all services.
// See logRequest for the parameters.
//
// With nginx=true, it writes each host's nginx log entries for the service's
// requests instead, prefixed with the host name. Without a service, it writes
// everything that nginx has logged.
//
// Existing lines are sent in time order. With follow, the response continues
// with new lines, including those from instances that start later, until the
// caller disconnects.
func (s *server) logs(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("service")
	c, _ := s.backend.Current()
	q, err := readLogRequest(r)
	all := instanceLogs
	if err == nil {
		all, err = logParts(r, c, name, q.Since)
	}
	if err != nil {
		s.fail(w, r, err)
		return
	}
	parts := func(c state.Cluster) []part { return q.selected(all(c, name)) }
	stream, err := s.beginStream(w, r)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	defer stream.end()
	ctx, cancel := untilStopped(r.Context(), s.Stopping)
	defer cancel()

	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if q.json {
		w.Header().Set("Content-Type", "application/x-ndjson")
	}
	out := &lineWriter{out: stream, cancel: cancel, told: map[string]bool{}, request: q}
	if err := out.begin(); err != nil {
		return
	}
	read, err := s.mergeLogs(ctx, parts(c), q, out)
	if err == nil && q.Follow {
		err = s.followLogs(ctx, parts, read, q, out)
	}
	revoked := errors.Is(context.Cause(ctx), errRevoked)
	if revoked {
		err = errRevoked
	}
	if revoked || (err != nil && ctx.Err() == nil) {
		// The status has been sent, so the error is reported as a log line and a trailer.
		w.Header().Set(http.TrailerPrefix+exchange.IncompleteTrailer, "true")
		out.line(logLine{notice: true, text: "log stream ended: " + err.Error()})
		s.Log.WarnContext(ctx, "log stream ended early", "service", name, "err", err)
	}
}

// untilStopped returns a context that is also canceled when the server stops.
func untilStopped(ctx context.Context, stopping <-chan struct{}) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	var stopper sync.WaitGroup
	stopper.Go(func() {
		select {
		case <-stopping:
			cancel()
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		cancel()
		stopper.Wait()
	}
}

// part is one of the logs that make up a response.
type part struct {
	// name is the prefix of each line.
	name string
	// log holds the query fields that identify the log.
	log api.LogQuery
	// failed is set for the log of a failed instance, and lost if the log is on a lost host.
	failed, lost bool
}

// of returns the query for this log, with the options from q.
func (p part) of(q api.LogQuery) api.LogQuery {
	p.log.Follow = q.Follow
	p.log.Since = q.Since
	p.log.Tail = q.Tail
	p.log.Timestamps = q.Timestamps
	return p.log
}

// logLister lists the logs of a service, or of all services if service is empty.
type logLister = func(c state.Cluster, service string) iter.Seq[part]

// logParts returns a function that lists the logs selected by a request.
func logParts(r *http.Request, c state.Cluster, service string, since time.Time) (logLister, error) {
	selected := callerOf(r).selection
	s, ok := c.Service(service)
	ok = ok && selected.includes(s.Project)
	if !selected.all {
		c = c.Only(selected.project)
	}
	// The list is fixed now, because a stream follows later instances while they run.
	saved := savedLogs(c, service, since)
	if !ok && service != "" && len(saved) == 0 {
		return nil, noService(service)
	}
	ofNginx, err := boolParam(r, "nginx")
	switch {
	case err != nil:
		return nil, err
	case !ofNginx:
		return withSaved(saved, selected), nil
	case ok && s.Ingress == nil:
		return nil, noIngress(service)
	case service == "" && selected.project != "":
		return loggedForProject(selected.project), nil
	}
	return loggedByNginx, nil
}

// loggedForProject lists the nginx logs of all sites of a side project.
func loggedForProject(project string) logLister {
	return func(c state.Cluster, _ string) iter.Seq[part] {
		var parts []part
		for name, s := range c.Services() {
			if s.Project == project && s.Ingress != nil {
				parts = slices.AppendSeq(parts, loggedByNginx(c, name))
			}
		}
		return slices.Values(parts)
	}
}

// instanceLogs returns the logs of a service's instances, or of all instances if
// service is empty.
func instanceLogs(c state.Cluster, service string) iter.Seq[part] {
	return func(yield func(part) bool) {
		for i := range c.Instances.Values() {
			p := part{name: i.Name, log: api.LogQuery{Instance: i.ID}, failed: i.Phase == state.Failed, lost: c.OnLostHost(i)}
			if i.Container != "" && (service == "" || i.Service == service) && !yield(p) {
				return
			}
		}
	}
}

// loggedByNginx returns the nginx logs of all hosts. A lost host gets only one
// log, so that it produces only one error.
func loggedByNginx(c state.Cluster, service string) iter.Seq[part] {
	return func(yield func(part) bool) {
		for h := range c.Hosts.Values() {
			for _, log := range exchange.NginxLogs() {
				if h.IsLost() && log != exchange.NginxAccess {
					continue
				}
				if !yield(part{name: h.Name, log: api.LogQuery{Nginx: log, Host: h.Name, Service: service}, lost: h.IsLost()}) {
					return
				}
			}
		}
	}
}

// maxLine limits the length of a line. The hosts split a container's lines at 256 KiB.
const maxLine = 257 << 10

// splitter is a writer that splits its input into lines.
type splitter struct {
	line func(string) error
	part []byte
}

var _ io.Writer = (*splitter)(nil)

func (s *splitter) Write(p []byte) (int, error) {
	for i, b := range p {
		if b != '\n' {
			s.part = append(s.part, b)
			if len(s.part) < maxLine {
				continue
			}
		}
		if err := s.emit(); err != nil {
			return i, err
		}
	}
	return len(p), nil
}

// rest emits the final line if it has no trailing newline.
func (s *splitter) rest() error {
	if len(s.part) == 0 {
		return nil
	}
	return s.emit()
}

func (s *splitter) emit() error {
	text := string(s.part)
	s.part = s.part[:0]
	if n := len(text); n > 0 && text[n-1] == '\r' {
		text = text[:n-1]
	}
	return s.line(text)
}

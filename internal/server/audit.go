package server

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (s *server) auditTrail(r *http.Request) (any, error) {
	limit, err := uintParam(r, "limit", exchange.DefaultAuditEntries)
	if err != nil {
		return nil, err
	}
	if limit == 0 || limit > state.MaxAuditEntries {
		return nil, invalid("limit %d: must be between 1 and %d", limit, state.MaxAuditEntries)
	}
	since, err := timeParam(r, "since", time.Time{})
	if err != nil {
		return nil, err
	}
	var pending []state.AuditEntry
	if s.Audit != nil {
		pending = s.Audit.Pending()
	}
	v := s.view(r)
	who := r.URL.Query().Get("who")
	entries := []state.AuditEntry{}
	seen := map[string]bool{}
	for _, e := range slices.Concat(slices.Collect(v.Access.Audit.Values()), pending, fileEdits(v.Cluster)) {
		name := strings.TrimSuffix(e.Who, viaBrowser)
		byAuthor := who == "" || who == e.Who || who == name || "token "+who == name
		if !seen[e.ID] && !e.At.Before(since) && byAuthor {
			entries = append(entries, e)
			seen[e.ID] = true
		}
	}
	slices.SortStableFunc(entries, func(a, b state.AuditEntry) int { return a.At.Compare(b.At) })
	return api.Audit{Entries: entries[max(0, len(entries)-int(limit)):], Stale: !v.local.Connected}, nil
}

// fileEdits returns an entry for each retained revision that came from editing the
// compose file on a host, which bypasses the API.
func fileEdits(c state.Cluster) (entries []state.AuditEntry) {
	for r := range c.Releases.Values() {
		if host, ok := strings.CutPrefix(r.By, "an edit on "); ok {
			revision := strconv.FormatUint(r.Revision, 10)
			entries = append(entries, state.AuditEntry{
				ID: "revision-" + revision, At: r.At, Who: "unknown", From: "file", Host: host, Action: "edit the compose file", Detail: "revision=" + revision, Status: http.StatusOK,
			})
		}
	}
	return entries
}

// auditWriter records a request in the audit trail just before its response starts. A
// client that has the response therefore finds the entry, and a long-running session is
// recorded when it starts.
type auditWriter struct {
	http.ResponseWriter
	// record is nil once it has been called.
	record func(status int)
}

func (w *auditWriter) start(status int) {
	if record := w.record; record != nil && status >= http.StatusOK {
		w.record = nil
		record(status)
	}
}

func (w *auditWriter) WriteHeader(status int) {
	w.start(status)
	w.ResponseWriter.WriteHeader(status)
}

func (w *auditWriter) Write(p []byte) (int, error) {
	w.start(http.StatusOK)
	return w.ResponseWriter.Write(p)
}

// FlushError is called by http.ResponseController.
func (w *auditWriter) FlushError() error {
	w.start(http.StatusOK)
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap is called by http.ResponseController.
func (w *auditWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// maxAuditText limits the length of an entry's action and of its detail, and maxAuditValue
// the length of one value in the detail, so that it does not crowd out the others.
const maxAuditText, maxAuditValue = 300, 180

// record adds a request to the audit trail. Anonymous callers are omitted, because they
// can change nothing and could fill the trail.
func (s *server) record(r *http.Request, status int) {
	c := callerOf(r)
	if c.role == "" {
		return
	}
	s.Audit.Record(r.Context(), state.AuditEntry{
		At: s.Now().UTC(), Who: cmp.Or(c.name, "unknown"), From: c.from, Host: s.backend.Local().Host, Status: status,
		Action: text.Head(r.Method+" "+r.URL.EscapedPath(), maxAuditText), Detail: text.Head(strings.Join(c.details, " "), maxAuditText),
	})
}

var plainValue = regexp.MustCompile(`^[\w.,:/@=+-]+$`)

// note adds a parameter to the request's audit entry. It must not be secret.
func (c *caller) note(name, value string) {
	if value = text.Head(value, maxAuditValue); !plainValue.MatchString(value) {
		value = strconv.Quote(value)
	}
	c.details = append(c.details, name+"="+value)
}

// auditedText reports whether a request field with this JSON name is recorded although
// it is text. Other text, such as files, keys and arguments, may be secret.
func auditedText(name string) bool {
	switch name {
	case "service", "services", "images", "image", "host", "backup", "to", "name", "names", "role", "subject", "receiver", "path", "values",
		"projects":
		return true
	}
	return false
}

// noteFields notes a request body's numbers, flags and names.
func (c *caller) noteFields(body reflect.Value) {
	for field, value := range body.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if field.Anonymous && value.Kind() == reflect.Struct {
			c.noteFields(value)
		}
		if name == "" || name == "-" || !field.IsExported() || value.IsZero() {
			continue
		}
		switch v := value.Interface().(type) {
		case bool, int, uint64, float64:
			c.note(name, fmt.Sprint(v))
		default:
			if text := textOf(value); text != "" && auditedText(name) {
				c.note(name, text)
			}
		}
	}
}

func textOf(value reflect.Value) string {
	var parts []string
	switch v := value.Interface().(type) {
	case []string:
		parts = v
	case map[string]string:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			parts = append(parts, key+"="+v[key])
		}
	case map[string]float64:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			parts = append(parts, fmt.Sprint(key, "=", v[key]))
		}
	default:
		if value.Kind() == reflect.String {
			return value.String()
		}
	}
	return strings.Join(parts, ",")
}

// noteResult notes what a request created.
func (c *caller) noteResult(response any) {
	switch v := response.(type) {
	case api.Deployed:
		if v.Unchanged {
			c.note("unchanged", "true")
		} else if v.Canary == nil {
			c.note("new_revision", strconv.FormatUint(v.Release.Revision, 10))
		}
	case api.NewToken:
		c.note("id", v.ID)
	}
}

// admitSession attributes a session to the caller, qualifies its names, and notes its program, but
// not the program's arguments.
func (c *caller) admitSession(o *session.Order) {
	o.By, o.Instance = c.attribute(o.By), c.qualify(o.Instance)
	command := o.Run
	if o.Once != nil {
		command, o.Once.Service = &o.Once.Command, c.qualify(o.Once.Service)
		c.note("service", o.Once.Service)
	}
	for _, p := range [][2]string{{"instance", o.Instance}, {"read", o.Read}, {"write", o.Write}, {"stat", o.Stat}} {
		if p[1] != "" {
			c.note(p[0], p[1])
		}
	}
	if command != nil && len(command.Argv) > 0 {
		c.note("run", command.Argv[0])
	}
}

// admitBody processes a decoded request body: it replaces the claim in its By field with
// the authenticated identity, notes its parameters, and checks it against the role.
func (c *caller) admitBody(body any) error {
	if v := reflect.Indirect(reflect.ValueOf(body)); v.Kind() == reflect.Struct {
		c.noteFields(v)
		if by := v.FieldByName("By"); by.Kind() == reflect.String {
			by.SetString(c.attribute(by.String()))
		}
	}
	d, ok := body.(*api.Deploy)
	if !ok {
		return nil
	}
	if d.Text != "" || d.Project != nil {
		c.note("project", "true")
	}
	if d.Restore != nil {
		c.note("restore", "true")
	}
	if d.Project != nil && d.Project.Checkout != nil && len(d.Project.Checkout.Overwrite) > 0 {
		c.note("overwrite", strings.Join(d.Project.Checkout.Overwrite, ","))
	}
	if d.Confirm != nil && len(d.Confirm.Storage) > 0 {
		c.note("change_storage", strings.Join(d.Confirm.Storage, ","))
	}
	if d.Confirm != nil && d.Confirm.Project != "" {
		c.note("replace_project", d.Confirm.Project)
	}
	return c.mayDeploy(*d)
}

var (
	// byClaim splits a claim such as "a deploy by alice".
	byClaim = regexp.MustCompile(`(?s)^(a (?:deploy|promotion) by )?(.*)$`)
	// numberedUser is what the command line claims if it cannot name its user.
	numberedUser = regexp.MustCompile(`^user \d+$`)
)

// maxClaim limits the length of a claimed name.
const maxClaim = 60

// attribute returns the author to record for a request that claims one. The
// authenticated identity comes first, and a claim that differs follows in quotes.
func (c *caller) attribute(claim string) string {
	if c.name == "" {
		return claim
	}
	parts := byClaim.FindStringSubmatch(claim)
	action := parts[1]
	who := parts[2]
	namesCaller := who == c.name || (who == "the web UI" && c.kind == kindSession)
	if who == "" || namesCaller || numberedUser.MatchString(who) {
		return action + c.name
	}
	return fmt.Sprintf("%s%s (client user %q)", action, c.name, text.Head(who, maxClaim))
}

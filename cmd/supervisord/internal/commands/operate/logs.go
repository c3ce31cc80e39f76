package operate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/base/logfilter"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// logsFlags holds the flags of the logs command.
type logsFlags struct {
	api.LogsQuery
	since, grep, level string
	// service restricts nginx's lines to requests for one service. Empty means
	// all lines.
	service string
	json    bool
}

// Logs returns the logs command.
func Logs(e cli.Env) *cobra.Command {
	var q logsFlags
	c := &cobra.Command{
		Use:   "logs [SERVICE|INSTANCE|nginx]",
		Short: "Show logs from services, instances or nginx",
		Long: `Show the logs of a service or a single instance. With no argument, show the logs
of all services. Lines are merged by time and prefixed with the instance name.
-f follows new lines, including those from instances that start later. The
last lines of instances that failed, were replaced or were scaled in within the
last hour are included. --since reaches further back.

"logs nginx" shows the nginx access and error logs of every host, prefixed with
the host name; --service limits them to one service. Instances receive each
line's request_id in the X-Request-ID header. 5xx responses have the level
error, and 4xx responses have the level warn.

--level and --grep are applied after --since and --tail. The level is read from
JSON, from level=…, or from a word such as ERROR. A line without a level, such
as part of a stack trace, inherits the level of the previous line.`,
		Example: `  supervisord logs backend -f
  supervisord logs backend-2 --since 10m
  supervisord logs --level error --since 1h
  supervisord logs nginx --service backend --grep request_id=3f2a`,
		Args:              cli.AtMostOne("SERVICE|INSTANCE|nginx"),
		ValidArgsFunction: cli.Names(e, cli.Services),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := "" // all services
			if len(args) > 0 {
				name = args[0]
			}
			return printLogs(cmd.Context(), e, name, q)
		},
	}
	c.Flags().BoolVarP(&q.Follow, "follow", "f", false, "follow new lines")
	c.Flags().StringVar(&q.since, "since", "", "show logs since a timestamp (2026-03-01T12:00:00Z) or a relative time (10m)")
	c.Flags().IntVar(&q.Tail, "tail", 0, "number of lines to show per instance; 0 for all (the last 1000 for nginx)")
	c.Flags().StringVar(&q.service, "service", "", "with nginx, show only requests to this service")
	c.Flags().StringVar(&q.grep, "grep", "", "show only lines that match a regular expression")
	c.Flags().StringVar(&q.level, "level", "", "show only lines at this level or higher: "+logfilter.Levels)
	c.Flags().BoolVar(&q.Timestamps, "timestamps", false, "show timestamps")
	c.Flags().BoolVar(&q.json, "json", false, "print JSON, one object per line")
	return c
}

// printLogs implements the logs command.
func printLogs(ctx context.Context, e cli.Env, name string, q logsFlags) error {
	var err error
	if q.Since, err = parseSince(q.since, time.Now()); err != nil {
		return err
	}
	if q.Tail < 0 {
		return cli.Usage(fmt.Errorf("--tail %d: expected a number of lines, or 0 for all", q.Tail))
	}
	if q.service != "" && name != "nginx" {
		return cli.Usage(errors.New("--service applies only to nginx logs: supervisord logs nginx --service " + q.service))
	}
	choice, err := logfilter.New(q.grep, q.level)
	if err != nil {
		return cli.Usage(fmt.Errorf("--%w", err))
	}
	q.Timestamps = q.Timestamps || q.json
	out := &logLines{out: e.Out, filter: choice, stamped: q.Timestamps, asJSON: q.json}
	return e.WithClient(func(client *api.Client) error {
		var err error
		if q.service == "" {
			err = showLogs(ctx, client, name, q.LogsQuery, out)
		} else {
			err = showNginx(ctx, client, q.service, q.LogsQuery, out)
		}
		if q.Follow && errors.Is(err, context.Canceled) {
			return nil
		}
		return err
	})
}

// instancePattern matches the name of an instance, and captures its service.
var instancePattern = regexp.MustCompile(`^(.+)-\d+$`)

// showLogs prints the logs of the named service or, if there is none, of the
// named instance.
func showLogs(ctx context.Context, client *api.Client, name string, q api.LogsQuery, out *logLines) error {
	err := client.Logs(ctx, name, q, out)
	if !errors.Is(err, api.ErrNotFound) {
		return err
	}
	instances, failed := client.Instances(ctx)
	if failed != nil {
		return err
	}
	instance := state.Qualify(client.Project(), state.Unqualify(client.Project(), name))
	for _, i := range instances.Instances {
		if i.Name == instance || (i.IsAdopted() && i.Adopted.Name == name) {
			out.only = i.Name
			return client.Logs(ctx, i.Service, q, out)
		}
	}
	if name == "nginx" {
		return showNginx(ctx, client, "", q, out)
	}
	if removed := instancePattern.FindStringSubmatch(name); removed != nil {
		// The log of a removed instance gets no new lines.
		out.only = instance
		q.Follow = false
		if failed := client.Logs(ctx, removed[1], q, out); out.found || (failed != nil && !errors.Is(failed, api.ErrNotFound)) {
			return failed
		}
	}
	return cli.AboutService(ctx, client, name, err)
}

// nginxTail is the default number of nginx log lines to show, since the logs
// may be gigabytes long.
const nginxTail = 1000

// showNginx prints nginx's log lines for a service, or all lines if service is
// "".
func showNginx(ctx context.Context, client *api.Client, service string, q api.LogsQuery, out *logLines) error {
	q.Nginx = true
	if q.Tail == 0 && q.Since.IsZero() {
		q.Tail = nginxTail
	}
	return cli.AboutService(ctx, client, service, client.Logs(ctx, service, q, out))
}

// logLines prints a stream of "instance | text" lines, optionally filtered or
// as JSON.
type logLines struct {
	out io.Writer
	// only is the instance whose lines are printed, or empty for all.
	only string
	// found is set once that instance has had a line.
	found  bool
	filter logfilter.Filter
	// stamped is set if each text starts with a timestamp.
	stamped bool
	asJSON  bool
	part    []byte
}

func (l *logLines) Write(p []byte) (int, error) {
	if l.only == "" && !l.asJSON && l.filter.All() {
		return l.out.Write(p)
	}
	l.part = append(l.part, p...)
	for {
		line, rest, whole := bytes.Cut(l.part, []byte("\n"))
		if !whole {
			return len(p), nil
		}
		if err := l.line(string(line)); err != nil {
			return 0, err
		}
		l.part = rest
	}
}

// daemonPrefix is the prefix of the daemon's own lines, which explain why a log
// ended early.
const daemonPrefix = "supervisord"

// message returns text without its timestamp.
func (l *logLines) message(text string) string {
	if !l.stamped {
		return text
	}
	_, after, _ := strings.Cut(text, " ")
	return after
}

func (l *logLines) shows(name, text string) bool {
	_, ok := l.filter.Match(name, text)
	return ok
}

func stampOf(text string) string {
	stamp, _, _ := strings.Cut(text, " ")
	return stamp
}

func (l *logLines) line(line string) error {
	name, text, _ := strings.Cut(line, " | ")
	l.found = l.found || name == l.only
	switch {
	case l.only != "" && name != l.only && name != daemonPrefix:
		return nil
	case name != daemonPrefix && !l.shows(name, l.message(text)):
		return nil
	case !l.asJSON:
		_, err := fmt.Fprintln(l.out, line)
		return err
	}
	entry := struct {
		Instance string    `json:"instance"`
		At       time.Time `json:"at,omitzero"`
		Text     string    `json:"text"`
	}{Instance: name, Text: text}
	if at, err := time.Parse(time.RFC3339Nano, stampOf(text)); err == nil {
		entry.At, entry.Text = at, l.message(text)
	}
	encoder := json.NewEncoder(l.out)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(entry)
}

// parseSince parses a time or an age. It returns the zero time for empty text.
func parseSince(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if d, err := time.ParseDuration(text); err == nil && d >= 0 {
		return now.Add(-d), nil
	}
	if t, err := time.Parse(time.RFC3339Nano, text); err == nil {
		return t, nil
	}
	return time.Time{}, cli.Usage(fmt.Errorf("--since %q: expected a time such as 2026-03-01T12:00:00Z or a duration such as 10m", text))
}

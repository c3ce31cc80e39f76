package server

import (
	"iter"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/logfilter"
	"github.com/supervisord/supervisord/supervisor/api"
)

// logRequest holds the parameters of GET /v1/logs.
type logRequest struct {
	// LogQuery has follow, since, tail and timestamps.
	api.LogQuery
	until time.Time
	// sources lists the instances to read, or the hosts for nginx's logs. It is empty for all.
	sources []string
	// filter has grep and level.
	filter logfilter.Filter
	// limit is the maximum number of existing lines to send, counted from the end after
	// filtering. 0 means no limit.
	limit int
	// alive requests an empty line periodically, so that proxies do not close an idle stream.
	alive bool
	// json requests one JSON object per line.
	json bool
}

// maxLogLimit bounds the lines that one request holds in memory.
const maxLogLimit = 5000

func readLogRequest(r *http.Request) (q logRequest, err error) {
	values := r.URL.Query()
	for name, into := range map[string]*bool{"follow": &q.Follow, "timestamps": &q.Timestamps, "alive": &q.alive} {
		if *into, err = boolParam(r, name); err != nil {
			return q, err
		}
	}
	for name, into := range map[string]*time.Time{"since": &q.Since, "until": &q.until} {
		if *into, err = timeParam(r, name, time.Time{}); err != nil {
			return q, err
		}
	}
	for name, into := range map[string]*int{"tail": &q.Tail, "limit": &q.limit} {
		if text := values.Get(name); text != "" {
			if *into, err = strconv.Atoi(text); err != nil || *into < 1 {
				return q, invalid("%s %q: expected a number of lines, at least 1", name, text)
			}
		}
	}
	if q.filter, err = logfilter.New(values.Get("grep"), values.Get("level")); err != nil {
		return q, invalid("%v", err)
	}
	q.sources = strings.FieldsFunc(values.Get("instance"), func(r rune) bool { return r == ',' })
	format := values.Get("format")
	q.json = format == "json"
	switch {
	case !q.json && format != "" && format != "text":
		return q, invalid("format %q: expected text or json", format)
	case q.limit > maxLogLimit:
		return q, invalid("limit %d: must be at most %d", q.limit, maxLogLimit)
	case !q.until.IsZero() && (q.Follow || q.Tail > 0):
		return q, invalid("until cannot be combined with follow or tail; use limit")
	case !q.until.IsZero() && q.until.Before(q.Since):
		return q, invalid("since %s is after until %s", q.Since.Format(time.RFC3339), q.until.Format(time.RFC3339))
	}
	return q, nil
}

// selected returns the logs of the requested sources.
func (q logRequest) selected(all iter.Seq[part]) []part {
	return slices.DeleteFunc(slices.Collect(all), func(p part) bool { return len(q.sources) > 0 && !slices.Contains(q.sources, p.name) })
}

package server

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func eventFilterParams() []param {
	return []param{
		{"before", paramInt, "End before the event with this sequence number"},
		{"since", paramTime, "Omit earlier events"},
		{"until", paramTime, "Omit events from this time on"},
		{"service", paramString, "Comma-separated service names"},
		{"host", paramString, "Comma-separated host names"},
		{"instance", paramString, "Comma-separated instance names"},
		{"kind", paramString, "Comma-separated event kinds"},
		{"severity", paramString, "Minimum severity: info, warning or error"},
	}
}

func eventFilterOf(r *http.Request) (f api.EventFilter, err error) {
	values := r.URL.Query()
	list := func(name string) []string {
		return strings.FieldsFunc(strings.Join(values[name], ","), func(r rune) bool { return r == ',' || r == ' ' })
	}
	f = api.EventFilter{Services: list("service"), Hosts: list("host"), Instances: list("instance"), Kinds: list("kind"), Severity: state.Severity(values.Get("severity"))}
	if !slices.Contains([]state.Severity{"", state.SeverityInfo, state.SeverityWarning, state.SeverityError}, f.Severity) {
		return f, invalid("severity %q: expected info, warning or error", f.Severity)
	}
	if f.Before, err = uintParam(r, "before", 0); err != nil {
		return f, err
	}
	if f.Since, err = timeParam(r, "since", time.Time{}); err != nil {
		return f, err
	}
	f.Until, err = timeParam(r, "until", time.Time{})
	return f, err
}

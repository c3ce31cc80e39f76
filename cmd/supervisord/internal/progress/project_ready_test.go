package progress

import (
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestAwaitProject(t *testing.T) {
	const ready = `{"shortfalls": []}`
	lacks := func(service string, final bool) string {
		return fmt.Sprintf(`{"shortfalls": [{"service": %q, "reason": "why", "final": %v}]}`, service, final)
	}
	certs := func(fields string) string {
		return `{"services": [{"name": "web", "missing_certificates": [{"hostname": "a.test", ` + fields + `}]}]}`
	}
	for name, tc := range map[string]struct {
		responses []string
		want      string
	}{
		"a service that becomes ready": {[]string{lacks("web", false), ready}, "<nil>"},
		"a service that does not":      {[]string{lacks("web", false), lacks("web", true)}, "web is not ready: why"},
		"a service that was not sent":  {[]string{lacks("other", true), ready}, "<nil>"},
		"a broken page":                {[]string{ready, lacks("web", true)}, "web is not ready: why"},
		"a certificate that is issued": {[]string{ready, ready, certs(`"pending": true`), `{"services": [{"name": "web"}]}`}, "<nil>"},
		"a certificate that is refused": {
			[]string{ready, ready, certs(`"reason": "the order failed (NXDOMAIN)"`)},
			"https://a.test has no valid certificate: the order failed (NXDOMAIN)",
		},
	} {
		var w Watch
		w.Err = io.Discard
		err := w.AwaitProject(t.Context(), clientOf(t, tc.responses...), func(service string) bool { return service == "web" }, false)
		if !strings.Contains(fmt.Sprint(err), tc.want) {
			t.Errorf("%s: got %v, want %s", name, err, tc.want)
		}
	}
}

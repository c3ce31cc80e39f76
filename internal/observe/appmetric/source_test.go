package appmetric

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

const page = `# HELP queue_depth Messages that wait.
# TYPE queue_depth gauge
queue_depth{queue="mail"} 7
queue_depth{queue="video",host="a b"} 30.5
queue_depth_total 99
# TYPE jobs_total counter
jobs_total 120
# TYPE took histogram
took_bucket{le="+Inf"} 3
took_sum 4
took_count 3
broken{ this is no metric
no_type 5
negative -1
`

func TestFindsAMetricOnAPage(t *testing.T) {
	for _, tc := range []struct {
		name   string
		labels map[string]string
		want   measured
		err    string
	}{
		{name: "queue_depth", want: measured{raw: 37.5}},
		{name: "queue_depth", labels: map[string]string{"queue": "mail"}, want: measured{raw: 7}},
		{name: "queue_depth", labels: map[string]string{"queue": "sms"}, err: "no series of queue_depth has the labels map[queue:sms]"},
		{name: "jobs_total", want: measured{raw: 120, counter: true}},
		{name: "no_type", want: measured{raw: 5}},
		{name: "queue", err: "metric queue not found"},
		{name: "took", err: "took is a histogram: specify a gauge or a counter"},
		{name: "negative", err: "negative is -1, expected a number of at least 0"},
		{name: "broken", err: "text format parsing error"},
	} {
		got, err := find(strings.NewReader(page), state.OwnMetric{Name: tc.name, Labels: tc.labels})
		if tc.err != "" {
			if err == nil || !strings.Contains(err.Error(), tc.err) {
				t.Errorf("%s %v: error %v, want %q", tc.name, tc.labels, err, tc.err)
			}
			continue
		}
		if err != nil || got != tc.want {
			t.Errorf("%s %v: %+v %v, want %+v", tc.name, tc.labels, got, err, tc.want)
		}
	}
}

func TestScrapesAnInstance(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/metrics":
			io.WriteString(w, page)
		case "/elsewhere":
			http.Redirect(w, r, "/metrics", http.StatusFound)
		default:
			http.NotFound(w, r)
		}
	}))
	defer s.Close()
	ip, port, _ := net.SplitHostPort(s.Listener.Addr().String())
	n, _ := strconv.Atoi(port)
	for path, want := range map[string]string{"/metrics": "", "/elsewhere": "/elsewhere returned 302 Found", "/none": "/none returned 404 Not Found"} {
		got, err := scrape(t.Context(), ip, state.OwnMetric{Path: path, Port: n, Name: "no_type"})
		if (want == "" && (err != nil || got.raw != 5)) || (want != "" && (err == nil || err.Error() != want)) {
			t.Errorf("%s: %+v %v, want %q", path, got, err, want)
		}
	}
}

// printing is a fake container whose commands print fixed output.
type printing struct {
	stdout, stderr string
	code           int
	err            error
}

func (p printing) Run(_ context.Context, _ string, _ []string, stdout, stderr io.Writer) (int, error) {
	io.WriteString(stdout, p.stdout)
	io.WriteString(stderr, p.stderr)
	return p.code, p.err
}

func TestReadsWhatACommandPrints(t *testing.T) {
	gone := errors.New("the container is gone")
	for _, tc := range []struct {
		printing
		want float64
		err  string
	}{
		{stdout: " 42\n", stderr: "a warning", want: 42},
		{stdout: "1e3", want: 1000},
		{stdout: "(integer) 42\n", err: `llen did not print one number: «(integer) 42»`},
		{printing: printing{}, err: `llen did not print one number: «»`},
		{stdout: "NaN", err: "llen printed NaN, expected a number of at least 0"},
		{stdout: strings.Repeat("9", 1<<20), err: "llen printed"},
		{stderr: "no such key\nand more", code: 3, err: "llen exited with code 3: «no such key and more»"},
		{printing: printing{err: gone}, err: gone.Error()},
	} {
		got, err := runCommand(t.Context(), tc.printing, "c", []string{"llen"})
		if (tc.err == "" && (err != nil || got.raw != tc.want)) || (tc.err != "" && (err == nil || !strings.Contains(err.Error(), tc.err))) {
			t.Errorf("%.40q: %+v %v, want %v %q", tc.stdout, got, err, tc.want, tc.err)
		}
	}
}

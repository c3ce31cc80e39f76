package appmetric

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strconv"
	"strings"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
)

// measured is the raw value of a metric.
type measured struct {
	raw float64
	// counter is set for a monotonic counter, whose rate is used.
	counter bool
}

const (
	// maxPage limits the size of an endpoint's response, and maxOutput limits a
	// command's output.
	maxPage   = 32 << 20
	maxOutput = 4 << 10
)

// scrape reads a metric from an instance's endpoint.
func scrape(ctx context.Context, ip string, m state.OwnMetric) (measured, error) {
	url := "http://" + net.JoinHostPort(ip, strconv.Itoa(m.Port)) + m.Path
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return measured{}, fmt.Errorf("request %s: %w", m.Path, err)
	}
	q.Header.Set("Accept", "text/plain; version=0.0.4")
	client := http.Client{
		// Do not let an instance redirect the request elsewhere.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport:     &http.Transport{DisableKeepAlives: true},
	}
	a, err := client.Do(q)
	if err != nil {
		return measured{}, fmt.Errorf("request %s: %w", m.Path, err)
	}
	defer a.Body.Close()
	if a.StatusCode != http.StatusOK {
		return measured{}, fmt.Errorf("%s returned %s", m.Path, a.Status)
	}
	found, err := find(io.LimitReader(a.Body, maxPage), m)
	if err != nil {
		return measured{}, fmt.Errorf("read %s: %w", m.Path, err)
	}
	return found, nil
}

// find looks up a metric in Prometheus text format and sums the series that
// match the labels.
func find(page io.Reader, m state.OwnMetric) (measured, error) {
	lines, err := linesOf(page, m.Name)
	if err != nil {
		return measured{}, err
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(lines))
	if err != nil {
		// The parser's error quotes the response.
		return measured{}, fmt.Errorf("invalid Prometheus format: %s", text.Quote(err.Error()))
	}
	family := families[m.Name]
	if family == nil {
		if f := bytes.Fields(lines); len(f) > 3 {
			// The metric has a TYPE line, but its series have other names.
			return measured{}, wrongType(m.Name, string(f[3]))
		}
		return measured{}, fmt.Errorf("metric %s not found", m.Name)
	}
	var sum float64
	matching := 0
	for _, series := range family.GetMetric() {
		if !labelled(series, m.Labels) {
			continue
		}
		matching++
		switch family.GetType() {
		case dto.MetricType_GAUGE:
			sum += series.GetGauge().GetValue()
		case dto.MetricType_COUNTER:
			sum += series.GetCounter().GetValue()
		case dto.MetricType_UNTYPED:
			sum += series.GetUntyped().GetValue()
		default:
			return measured{}, wrongType(m.Name, strings.ToLower(family.GetType().String()))
		}
	}
	if matching == 0 {
		return measured{}, fmt.Errorf("no series of %s has the labels %v", m.Name, m.Labels)
	}
	if err := usable(sum); err != nil {
		return measured{}, fmt.Errorf("%s is %w", m.Name, err)
	}
	return measured{raw: sum, counter: family.GetType() == dto.MetricType_COUNTER}, nil
}

func wrongType(name, is string) error {
	return fmt.Errorf("%s is a %s: specify a gauge or a counter", name, is)
}

// linesOf returns only the lines for the named metric. Endpoints have thousands
// of metrics and are read every few seconds.
func linesOf(page io.Reader, name string) ([]byte, error) {
	var lines bytes.Buffer
	scanner := bufio.NewScanner(page)
	scanner.Buffer(nil, 1<<20)
	for scanner.Scan() {
		line := scanner.Bytes()
		about := bytes.TrimPrefix(line, []byte("# TYPE "))
		rest, found := bytes.CutPrefix(about, []byte(name))
		if found && len(rest) > 0 && strings.IndexByte(" \t{", rest[0]) >= 0 {
			lines.Write(line)
			lines.WriteByte('\n')
		}
	}
	return lines.Bytes(), scanner.Err()
}

func labelled(series *dto.Metric, wanted map[string]string) bool {
	matching := 0
	for _, l := range series.GetLabel() {
		value, asked := wanted[l.GetName()]
		if asked && value != l.GetValue() {
			return false
		}
		if asked {
			matching++
		}
	}
	return matching == len(wanted)
}

func usable(x float64) error {
	if !(x >= 0) || math.IsInf(x, 1) {
		return fmt.Errorf("%g, expected a number of at least 0", x)
	}
	return nil
}

// runCommand reads a metric from a command's output.
func runCommand(ctx context.Context, in Runtime, container string, argv []string) (measured, error) {
	var stdout, stderr limited
	code, err := in.Run(ctx, container, argv, &stdout, &stderr)
	if err != nil {
		return measured{}, err
	}
	if code != 0 {
		return measured{}, fmt.Errorf("%s exited with code %d: %s", argv[0], code, text.Quote(stderr.String()+stdout.String()))
	}
	content := strings.TrimSpace(stdout.String())
	x, err := strconv.ParseFloat(content, 64)
	if errors.Is(err, strconv.ErrSyntax) {
		return measured{}, fmt.Errorf("%s did not print one number: %s", argv[0], text.Quote(content))
	}
	if err := usable(x); err != nil {
		return measured{}, fmt.Errorf("%s printed %w", argv[0], err)
	}
	return measured{raw: x}, nil
}

// limited is a buffer that retains only the first maxOutput bytes.
type limited struct{ bytes.Buffer }

// Write implements io.Writer.
func (l *limited) Write(p []byte) (int, error) {
	l.Buffer.Write(p[:min(len(p), maxOutput-l.Len())])
	return len(p), nil
}

func firstLine(content string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(content), "\n")
	return text.Head(line, 300)
}

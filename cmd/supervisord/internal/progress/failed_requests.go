package progress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

const (
	// failedRequestsTimeout is the timeout for reading nginx's logs, and failedRequestsTail the lines read of each.
	failedRequestsTimeout = 10 * time.Second
	failedRequestsTail    = 2000
	// shownPaths is the number of paths that are printed.
	shownPaths = 3
)

// failedRequest matches a line of nginx's access log with a 5xx response from an instance. It captures the
// method with the URL before its query, and the status.
var failedRequest = regexp.MustCompile(`(?m)^\S+ \| (\S+ [^\s?]+)\S* (5\d\d) level=error .* instance=[^-\s]`)

// printFailedRequests prints the most frequent failed requests during a release, if the caller may read logs.
// The release's own message is also for those who may not, so it hides uncommon paths.
func (p *events) printFailedRequests(ctx context.Context, r api.Release) {
	ctx, cancel := context.WithTimeout(ctx, failedRequestsTimeout)
	defer cancel()
	var log strings.Builder
	err := p.client.Logs(ctx, "", api.LogsQuery{Nginx: true, Since: r.At, Tail: failedRequestsTail}, &log)
	if refusal, ok := errors.AsType[*api.Error](err); err != nil && !(ok && refusal.Status < 500) {
		fmt.Fprintf(p.Err, "warning: cannot list the failed requests: %v\n", err)
	}
	if failures := mostFrequentFailures(log.String()); len(failures) > 0 {
		fmt.Fprintf(p.Err, "failed requests since revision %d: %s\n", r.Revision, console.Printable(strings.Join(failures, ", ")))
	}
}

func mostFrequentFailures(log string) (failures []string) {
	counts := map[string]int{}
	for _, m := range failedRequest.FindAllStringSubmatch(log, -1) {
		counts[m[1]+" with "+m[2]]++
	}
	byCount := func(a, b string) int { return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b)) }
	for _, request := range slices.SortedFunc(maps.Keys(counts), byCount)[:min(len(counts), shownPaths)] {
		failures = append(failures, fmt.Sprintf("%d × %s", counts[request], request))
	}
	return failures
}

package progress

import (
	"context"
	"fmt"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/decide/problems"
)

// warnOfHosts names the hosts through which clients may not get a release that is healthy.
func (p *events) warnOfHosts(ctx context.Context) {
	status, err := p.client.Status(ctx)
	if err != nil {
		// The release is complete.
		fmt.Fprintf(p.Err, "warning: cannot check the hosts: %v\n", err)
	}
	for _, problem := range status.Problems {
		if problem.Key == problems.HostLost || problem.Key == problems.CannotServe {
			fmt.Fprintf(p.Err, "warning: one host may not serve this revision: %s\n", console.Printable(problem.Summary))
		}
	}
}

package operate

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

func Audit(e cli.Env) *cobra.Command {
	var q api.AuditQuery
	var since string
	c := &cobra.Command{
		Use:   "audit",
		Short: "List who changed what, when and from where",
		Long: `List the changes that were requested on any host, oldest first, including those
that were denied or failed. WHO is the authenticated identity: the user of the
socket, or the name of an API token.`,
		Example: `  supervisord audit --since 24h
  supervisord audit --who ci --json`,
		Args: cli.Want(),
	}
	c.Flags().StringVar(&q.Who, "who", "", "show only the entries of this user or API token")
	c.Flags().StringVar(&since, "since", "", "show entries since a timestamp (2026-03-01T12:00:00Z) or a relative time (10m)")
	c.Flags().IntVarP(&q.Limit, "limit", "n", 100, "maximum number of entries, up to 5000")
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (a api.Audit, err error) {
		if q.Limit < 1 {
			return a, cli.Usage(fmt.Errorf("--limit %d: must be at least 1", q.Limit))
		}
		if q.Since, err = parseSince(since, time.Now()); err != nil {
			return a, err
		}
		return api.GetAudit(ctx, client, q)
	}, func(s console.Screen, a api.Audit) {
		rows := [][]console.Cell{console.Cells("TIME", "WHO", "FROM", "HOST", "RESULT", "ACTION")}
		for _, entry := range a.Entries {
			action := strings.TrimSpace(entry.Action + " " + entry.Detail)
			rows = append(rows, console.Cells(console.Stamp(entry.At), entry.Who, entry.From, entry.Host, auditResult(entry.Status), action))
		}
		s.Table(rows)
		if a.Stale {
			fmt.Fprintln(e.Err, "warning: this host cannot reach the cluster, so recent entries of other hosts may be missing")
		}
	})
}

func auditResult(status int) string {
	switch {
	case status < http.StatusBadRequest:
		return "ok"
	case status == http.StatusForbidden:
		return "denied"
	case status < http.StatusInternalServerError:
		return "rejected"
	}
	return "failed"
}

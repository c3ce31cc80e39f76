package operate

import (
	_ "embed"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

//go:embed rules.yml
var rules string

// Monitoring returns the monitoring command.
func Monitoring(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "monitoring",
		Short: "Print configuration for Prometheus and Grafana",
		Example: `  supervisord monitoring scrape-config
  supervisord monitoring rules > supervisord-rules.yml`,
		Args: cli.Subcommand,
		RunE: e.NeedsSubcommand,
	}
	c.AddCommand(scrapeConfig(e), alertRules(e), dashboard(e))
	return c
}

func alertRules(e cli.Env) *cobra.Command {
	page := ""
	c := &cobra.Command{
		Use:   "rules",
		Short: "Print alerting rules for Prometheus",
		Long: `Print alerting rules for Prometheus.

One rule covers the errors and warnings of the cluster and the main project, and
another covers side projects except previews. The others detect what the daemon
cannot report itself, such as a host that is down. Each alert links to a runbook
served by the daemon.`,
		Example: "  supervisord monitoring rules > supervisord-rules.yml",
		Args:    cli.Want(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if page != "" {
				_, err := io.WriteString(e.Out, rulesFor(page))
				return err
			}
			return e.WithClient(func(client *api.Client) error {
				status, err := client.Status(cmd.Context())
				if err != nil {
					return err
				}
				_, err = io.WriteString(e.Out, rulesFor(scrape{}.of(status).page(status)))
				return err
			})
		},
	}
	c.Flags().StringVar(&page, "page", "", "base URL of the web UI for links, such as https://status.example.com (default: this host)")
	return c
}

// rulesFor returns the alerting rules with runbook links to the daemon at page.
func rulesFor(page string) string {
	return strings.ReplaceAll(rules, "DAEMON", strings.TrimSuffix(page, "/"))
}

func dashboard(e cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "dashboard",
		Short: "Print a dashboard for Grafana",
		Long: `Print a dashboard for Grafana. Import the file into Grafana and select the data
source that scrapes supervisord.`,
		Example: "  supervisord monitoring dashboard > dashboard.json",
		Args:    cli.Want(),
		RunE:    func(*cobra.Command, []string) error { return console.JSON(e.Out, newBoard()) },
	}
}

// defaultCredentials is the path of the token that Prometheus needs unless it scrapes a loopback address.
const defaultCredentials = "/etc/prometheus/supervisord-token"

func scrapeConfig(e cli.Env) *cobra.Command {
	s := scrape{}
	c := &cobra.Command{
		Use:   "scrape-config",
		Short: "Print a scrape configuration for Prometheus",
		Long: `Print a Prometheus scrape configuration for this cluster's permanent hosts.

Both host and cluster metrics are scraped from every permanent host, so that
alerts keep working if a host is lost. The port and the use of TLS are taken from
this host. If Prometheus runs elsewhere, the daemons must listen on an address it
can reach (run --listen).`,
		Example: `  supervisord monitoring scrape-config
  supervisord monitoring scrape-config --credentials-file /etc/prometheus/token`,
		Args: cli.Want(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return e.WithClient(func(client *api.Client) error {
				status, err := client.Status(cmd.Context())
				if err != nil {
					return err
				}
				// A static target would be down once its machine is deleted.
				status.Hosts = cli.PermanentHosts(status.Hosts)
				if onLoopback(status.URL) && !loopbackOnly(status.Hosts) {
					fmt.Fprintf(e.Err, "supervisord: warning: %s listens only on %s; set SUPERVISORD_LISTEN to its address on each permanent host\n", status.Host, status.URL)
				}
				if s.credentials == "" && !onLoopback(status.URL) {
					s.credentials = defaultCredentials
					fmt.Fprintf(e.Err, "Save a token with the read role as %s; see supervisord api-token create --help.\n", s.credentials)
				}
				_, err = io.WriteString(e.Out, s.of(status).config(status.Hosts))
				return err
			})
		},
	}
	c.Flags().IntVar(&s.port, "port", 0, "API port of the daemons (default: this host's)")
	c.Flags().StringVar(&s.ca, "ca-file", "/etc/prometheus/supervisord-ca.pem", "path to a copy of api-ca.pem on the Prometheus server; empty for the system's CAs")
	c.Flags().StringVar(&s.credentials, "credentials-file", "", "path to an API token on the Prometheus server (default "+defaultCredentials+", unless the API is on loopback)")
	return c
}

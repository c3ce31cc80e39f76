package operate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Certs returns the certs command.
func Certs(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "certs",
		Short: "List, renew and import TLS certificates, or test the CA",
		Long: `certs lists the domains that use TLS, their certificates, and the result of the
latest orders. With x-ingress.domains, it also lists the customers' domains.`,
		Example: `  supervisord certs
  supervisord certs renew www.example.com`,
		Args: cli.Subcommand,
	}
	c.AddCommand(renew(e), importOwn(e), rehearse(e), acknowledgeDomains(e))
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (api.Certs, error) {
		return client.Certs(ctx)
	}, printCerts)
}

// domains returns the domains with TLS for shell completion.
func domains(ctx context.Context, client *api.Client) ([]string, error) {
	answer, err := client.Certs(ctx)
	var names []string
	for _, c := range answer.Certs {
		names = append(names, cobra.CompletionWithDesc(c.Name, c.State))
	}
	return names, err
}

func renew(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "renew DOMAIN",
		Short: "Order a certificate for a domain now",
		Long: `renew orders a certificate for a domain immediately instead of waiting for the
next attempt. The daily order limit still applies. Run "certs" or "events -f" to
see the result.`,
		Example:           "  supervisord certs renew www.example.com",
		Args:              cli.Want("DOMAIN"),
		ValidArgsFunction: cli.Names(e, domains),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (api.Cert, error) {
		return client.RenewCert(ctx, args[0])
	}, func(s console.Screen, c api.Cert) {
		if c.Waits != "" {
			s.Printf("the certificate for %s will be ordered at %s: %s\n", c.Name, console.Stamp(c.NextAttempt), c.Waits)
			return
		}
		s.Printf("ordering a certificate for %s now\n", c.Name)
	})
}

func importOwn(e cli.Env) *cobra.Command {
	var cert, key string
	var others []string
	c := &cobra.Command{
		Use:   "import DOMAIN --cert FILE --key FILE",
		Short: "Import your own certificate for a domain",
		Long: `import installs your own certificate on all hosts for a domain that has tls set
in the compose file. The key must match the certificate, and the certificate
must cover the domain, be currently valid, and have a complete chain. Put the
leaf certificate first in the file, followed by the chain. With tls: manual,
you renew the certificate yourself, and "certs" warns before it expires. With
tls: auto, an ordered certificate replaces it after two thirds of its lifetime.
A renewed certificate also replaces its predecessor for the other domains that
it covers.`,
		Example:           "  supervisord certs import www.example.com --cert chain.pem --key key.pem",
		Args:              cli.Want("DOMAIN"),
		ValidArgsFunction: cli.Names(e, domains),
	}
	c.Flags().StringVar(&cert, "cert", "", "PEM file with the certificate and its chain")
	c.Flags().StringVar(&key, "key", "", "PEM file with the private key")
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (api.Cert, error) {
		switch {
		case cert == "":
			return api.Cert{}, cli.Usage(errors.New("--cert is required: specify a PEM file"))
		case key == "":
			return api.Cert{}, cli.Usage(errors.New("--key is required: specify a PEM file"))
		}
		chain, err := text.ReadFile(cert)
		if err != nil {
			return api.Cert{}, err
		}
		secret, err := text.ReadFile(key)
		if err != nil {
			return api.Cert{}, err
		}
		imported, err := client.ImportCert(ctx, args[0], api.ImportCert{Cert: string(chain), Key: string(secret)})
		if err == nil {
			others, err = namesSharing(ctx, client, imported)
		}
		return imported, err
	}, func(s console.Screen, c api.Cert) {
		s.Printf("%s now uses a certificate from %s, valid until %s\n", c.Name, c.Issuer, c.NotAfter.UTC().Format(time.DateOnly))
		if len(others) > 0 {
			s.Printf("it is also used by %s\n", strings.Join(others, ", "))
		}
	})
}

// namesSharing returns the other hostnames that use an imported certificate.
func namesSharing(ctx context.Context, client *api.Client, imported api.Cert) (names []string, err error) {
	all, err := client.Certs(ctx)
	if err != nil {
		return nil, fmt.Errorf("the certificate was imported, but its hostnames cannot be listed: %w", err)
	}
	for _, c := range all.Certs {
		if c.Fingerprint == imported.Fingerprint && c.Name != imported.Name {
			names = append(names, c.Name)
		}
	}
	return slices.Compact(names), nil
}

func rehearse(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "rehearse [DOMAIN…]",
		Short: "Test certificate orders against the CA's staging directory",
		Long: `rehearse orders test certificates from the CA's staging directory on each
permanent host, for all domains or only those specified. It changes nothing and
does not count against the CA's rate limits. It fails if any order fails.`,
		Example: `  supervisord certs rehearse
  supervisord certs rehearse www.example.com`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: cli.EveryName(e, domains),
	}
	p := cli.NewPrinter(e, c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		return e.WithClient(func(client *api.Client) error {
			answer, err := client.Rehearse(cmd.Context(), args)
			if err != nil {
				return err
			}
			if err := p.Print(answer, func(s console.Screen) { s.Table(rehearsalRows(answer)) }); err != nil {
				return err
			}
			failed := 0
			for _, r := range answer.Results {
				if r.Error != "" {
					failed++
				}
			}
			if failed > 0 {
				return fmt.Errorf("%d of %s failed", failed, console.Counted(len(answer.Results), "order"))
			}
			return nil
		})
	}
	return c
}

func acknowledgeDomains(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "acknowledge",
		Short: "Remove the customer domains that have left the list together",
		Long: `If the application's list of domains suddenly loses half of its names, they are
still served. acknowledge confirms the loss, and they are then removed. Their
certificates are retained until they expire.`,
		Example: "  supervisord certs acknowledge",
		Args:    cli.Want(),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (api.Domains, error) {
		return api.CustomerDomains{Client: client}.Acknowledge(ctx)
	}, func(s console.Screen, _ api.Domains) {
		s.Printf("the domains will be removed when the list is next read\n")
	})
}

// printDomains prints the customers' domains. The names that need attention are last, where a long list ends.
func printDomains(s console.Screen, d api.Domains) {
	names := slices.Clone(d.Names)
	slices.SortStableFunc(names, func(a, b api.Domain) int { return min(len(a.Reason), 1) - min(len(b.Reason), 1) })
	rows := [][]console.Cell{console.Cells("CUSTOMER DOMAIN", "STATE", "EXPIRES", "REASON")}
	for _, n := range names {
		state := console.Cell{Text: n.State, As: console.Warn}
		expires := ""
		if n.State == "serving" {
			state.As = console.Good
		}
		if !n.NotAfter.IsZero() {
			expires = n.NotAfter.UTC().Format(time.DateOnly)
		}
		reason := console.Cell{Text: console.Printable(n.Reason), As: console.Faint}
		rows = append(rows, []console.Cell{{Text: console.Printable(n.Name)}, state, {Text: console.OrDash(expires)}, reason})
	}
	if len(names) > 0 {
		s.Printf("\n")
		s.Table(rows)
	}
	var counts []string
	for _, state := range slices.Sorted(maps.Keys(d.Counts)) {
		counts = append(counts, fmt.Sprint(d.Counts[state], " ", state))
	}
	s.Printf("\ncustomer domains of %s: %s\n", d.Service, console.OrDash(strings.Join(counts, ", ")))
	if d.Error != "" {
		s.Printf("the previous list stays: %s\n", console.Printable(d.Error))
	}
	if d.Held > 0 {
		s.Printf("%d names have left the list together; to remove them, run supervisord certs acknowledge\n", d.Held)
	}
}

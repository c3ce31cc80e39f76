package hosts

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Certificates returns the "hosts certs" command, which lists the hosts'
// certificates and has a revoke subcommand.
func Certificates(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "certs",
		Short: "List and revoke the certificates that hosts use to authenticate each other",
		Long: `List the certificates that hosts use to authenticate each other. A certificate
marked "not joined" was issued for a join token, but its host never joined.
Revoke it unless that host is about to join.`,
		Example: "  supervisord hosts certs",
		Args:    cli.Subcommand,
	}
	c.AddCommand(revokeCertificate(e))
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (api.HostCertificates, error) {
		return api.Admissions{Client: client}.Certificates(ctx)
	}, func(s console.Screen, a api.HostCertificates) {
		rows := [][]console.Cell{console.Cells("HOST", "STATE", "ISSUED", "EXPIRES", "TOKEN", "SERIAL")}
		for _, c := range a.Certificates {
			rows = append(rows, []console.Cell{
				{Text: c.Host}, certificateState(c), {Text: console.Stamp(c.Issued)}, {Text: console.Stamp(c.Expires)},
				{Text: console.OrDash(c.Token)}, {Text: c.Serial},
			})
		}
		s.Table(rows)
	})
}

func certificateState(c api.HostCertificate) console.Cell {
	switch {
	case c.IsRevoked():
		return console.Cell{Text: "revoked", As: console.Faint}
	case c.Replacing:
		return console.Cell{Text: "being replaced", As: console.Warn}
	case !c.Member:
		return console.Cell{Text: "not joined", As: console.Warn}
	}
	return console.Cell{Text: "valid", As: console.Good}
}

func revokeCertificate(e cli.Env) *cobra.Command {
	var serial string
	c := &cobra.Command{
		Use:     "revoke SERIAL",
		Short:   "Revoke a certificate, first replacing it if a host is using it",
		Example: `  supervisord hosts certs revoke SERIAL   # from "supervisord hosts certs"`,
		Args:    cli.Want("SERIAL"),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (api.HostCertificates, error) {
		serial = args[0]
		return api.Admissions{Client: client}.RevokeCertificate(ctx, serial)
	}, func(s console.Screen, a api.HostCertificates) {
		for _, c := range a.Certificates {
			if c.Serial == serial && c.Replacing {
				s.Printf("certificate %s will be revoked once %s has replaced it\n", serial, c.Host)
				return
			}
		}
		s.Printf("certificate %s is revoked\n", serial)
	})
}

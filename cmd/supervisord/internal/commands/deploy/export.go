package deploy

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/kubernetes"
	"github.com/supervisord/supervisord/internal/project/compose"
)

// Export returns the export command.
func Export(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "export",
		Short:   "Convert a compose file for another platform",
		Example: "  supervisord export kubernetes > manifests.yml",
		Args:    cli.Subcommand,
		RunE:    e.NeedsSubcommand,
	}
	c.AddCommand(exportKubernetes(e))
	return c
}

func exportKubernetes(e cli.Env) *cobra.Command {
	o := kubernetes.Options{IsFile: func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && !info.IsDir()
	}}
	c := &cobra.Command{
		Use:   "kubernetes [FILE [OVERRIDE...]]",
		Short: "Print Kubernetes manifests for a compose file (no daemon required)",
		Long: `Print Kubernetes manifests for a compose file. No daemon is required.

Settings that have no equivalent or that need attention are listed on standard
error, and as comments at the top of the manifests.

The output has no secret values unless you pass --include-secrets. Environment
variables, the values of ${VARIABLES} and the contents of secrets and inline
configs all count as secret. Use --public for variables that are not.`,
		Example: `  supervisord export kubernetes > manifests.yml
  supervisord export kubernetes docker-compose.prod.yml --public TAG`,
		Args: cobra.ArbitraryArgs,
	}
	f := c.Flags()
	f.BoolVar(&o.IncludeSecrets, "include-secrets", false, "write Secrets and the values of all variables")
	f.StringSliceVar(&o.Public, "public", nil, "write the value of the variable `NAME`, which is not secret (repeatable)")
	f.StringVar(&o.IngressClass, "ingress-class", "", "`NAME` of the IngressClass (default: the cluster's default class)")
	f.StringVar(&o.Issuer, "issuer", "letsencrypt", "`NAME` of the cert-manager ClusterIssuer")
	f.StringVar(&o.StorageSize, "storage-size", "10Gi", "`SIZE` of each PersistentVolumeClaim")
	p := cli.NewPrinter(e, c)
	files := composeFiles(c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		args, err := files(args)
		if err != nil {
			return err
		}
		if err := checkExportOptions(o); err != nil {
			return cli.Usage(err)
		}
		project, err := cli.LoadProject(cmd.Context(), e.In, args[0], compose.Options{Environ: e.Environ, Overrides: args[1:]})
		v, err := validationOf(args[0], project, err)
		if err != nil {
			return err
		}
		if printFileProblems(e, v); !v.Valid {
			return cli.Invalid(fmt.Errorf("%s is invalid: %s", v.File, console.Counted(len(v.Errors), "problem")))
		}
		if o.IncludeSecrets {
			if o.Files, err = readSecretFiles(project); err != nil {
				return err
			}
		}
		export := kubernetes.Convert(project, o)
		if p.JSON {
			return console.JSON(e.Out, export)
		}
		for _, n := range export.Notes {
			fmt.Fprintf(e.Err, "note: %s: %s\n", n.Key, n.Text)
		}
		_, err = io.WriteString(e.Out, export.YAML())
		return err
	}
	return c
}

func checkExportOptions(o kubernetes.Options) error {
	name := regexp.MustCompile(`^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$`)
	switch {
	case !regexp.MustCompile(`^[1-9][0-9]*[MGT]i?$`).MatchString(o.StorageSize):
		return fmt.Errorf("--storage-size: %q is not a size: expected a value such as 10Gi", o.StorageSize)
	case !name.MatchString(o.Issuer):
		return fmt.Errorf("--issuer: %q is not a Kubernetes name: expected lowercase letters, digits, hyphens and dots", o.Issuer)
	case o.IngressClass != "" && !name.MatchString(o.IngressClass):
		return fmt.Errorf("--ingress-class: %q is not a Kubernetes name: expected lowercase letters, digits, hyphens and dots", o.IngressClass)
	}
	return nil
}

// readSecretFiles returns the contents of a project's secret files by path.
func readSecretFiles(project *compose.Project) (map[string]string, error) {
	// This is the size limit of a Secret.
	const limit = 1 << 20
	files := map[string]string{}
	for _, name := range kubernetes.SecretFiles(project.Spec) {
		info, err := os.Stat(name)
		if err == nil && (!info.Mode().IsRegular() || info.Size() > limit) {
			err = errors.New(name + " is not a regular file of at most 1 MiB")
		}
		var data []byte
		if err == nil {
			data, err = os.ReadFile(name)
		}
		if err != nil {
			return nil, fmt.Errorf("read a secret: %w; run the command on a host that has the file, or omit --include-secrets", err)
		}
		files[name] = string(data)
	}
	return files, nil
}

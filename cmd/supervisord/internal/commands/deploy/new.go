package deploy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/host/docker/build"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/draft"
)

const newHelp = `new writes a starter compose file and lists the assumptions it made. It does not
need a running daemon and never overwrites a file.

With --from, it starts from an existing docker compose file. It puts the site
behind x-ingress, adds x-autoscale to the application and x-backup to its data,
closes the ports of data stores, and lists every change of behavior. If the
project has its own reverse proxy, it reads the proxy's configuration. It fails
if the web service is unclear. Without --from, the file has a single service
that runs --image.

Run "supervisord up" to start the result.`

// newFlags are the flags of new.
type newFlags struct {
	draft.Options
	from, output string
	overrides    []string
}

// drafted is the output of the new command.
type drafted struct {
	File string `json:"file"`
	// Notes describes the assumptions that were made.
	Notes []string `json:"notes"`
}

// NewCompose returns the new command.
func NewCompose(e cli.Env) *cobra.Command {
	f := &newFlags{}
	c := &cobra.Command{
		Use:   "new",
		Short: "Write a starter compose file (no daemon required)",
		Long:  newHelp,
		Example: `  supervisord new --image acme/backend:1.4 --port 3000 --host api.example.com
  supervisord new --from docker-compose.yml --host www.example.com
  supervisord new --from compose.yml --override compose.production.yml`,
		Args: cli.Want(),
	}
	c.Flags().StringVar(&f.from, "from", "", "existing compose file to start from; further files are overrides")
	c.Flags().StringArrayVar(&f.overrides, "override", nil, "compose `FILE` to merge over the one in --from; can be repeated")
	from := c.Flags().Lookup("from")
	from.Value = &cli.FirstFile{Value: from.Value, Overrides: c.Flags().Lookup("override").Value}
	c.Flags().StringVar(&f.Image, "image", "", "image of the service")
	c.Flags().IntVar(&f.Port, "port", 0, "container port that receives requests")
	c.Flags().StringVar(&f.Host, "host", "", "hostname of the site (default: any hostname)")
	c.Flags().StringVar(&f.Email, "email", "", "with --from, the contact for Let's Encrypt if the site has HTTPS")
	c.Flags().StringVar(&f.Service, "service", "", "name of the web service")
	c.Flags().StringVarP(&f.output, "output", "o", "docker-compose.prod.yml", "the file to write")
	p := cli.NewPrinter(e, c)
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		d, project, err := f.draft(cmd.Context(), e)
		if err != nil {
			return err
		}
		if err := create(f.output, d.Text); err != nil {
			return err
		}
		return p.Print(drafted{File: f.output, Notes: d.Notes}, func(s console.Screen) {
			s.Printf("Wrote %s with these assumptions:\n", f.output)
			var rows [][]console.Cell
			for _, note := range d.Notes {
				rows = append(rows, console.Cells("-", note))
			}
			s.Table(rows)
			start := "supervisord up -f " + f.output
			if len(project.Builds) > 0 {
				start += " --build"
			}
			s.Printf("\nTo start it, run: %s\n", start)
		})
	}
	return c
}

// draft generates and validates the compose file.
func (f *newFlags) draft(ctx context.Context, e cli.Env) (d draft.File, project *compose.Project, err error) {
	if f.Port < 0 || f.Port > 65535 {
		return d, nil, cli.Usage(fmt.Errorf("--port %d: must be between 1 and 65535", f.Port))
	}
	f.ImageVolumes = func(image string) []string { return localImageVolumes(ctx, image) }
	if f.from == "" {
		if len(f.overrides) > 0 {
			return d, nil, cli.Usage(errors.New("--override requires --from"))
		}
		if f.Image == "" || f.Port == 0 {
			return d, nil, cli.Usage(errors.New("specify --image and --port, or --from with a docker compose file"))
		}
		d = draft.New(f.Options)
	} else if d, err = f.fromFile(ctx, e); err != nil {
		return d, nil, err
	}
	opts, err := optionsFor(e, f.output)
	if err != nil {
		return d, nil, err
	}
	project, err = parseDraft(ctx, e, f.output, d.Text, opts)
	return d, project, err
}

func (f *newFlags) fromFile(ctx context.Context, e cli.Env) (d draft.File, err error) {
	text, err := compose.ReadFile(f.from)
	if err != nil {
		return d, cli.Usage(err)
	}
	src := draft.Source{File: f.from, Text: text}
	if src.Options, err = optionsFor(e, f.from, f.overrides...); err != nil {
		return d, err
	}
	src.Dir, src.Options.Unconverted = src.Options.Dir, true
	if src.Project, err = compose.Parse(ctx, f.from, text, src.Options); err != nil {
		// The env files may already have moved next to the output file.
		if src.Options, err = optionsFor(e, f.output, f.overrides...); err != nil {
			return d, err
		}
		src.Options.Unconverted = true
		if src.Project, err = parseDraft(ctx, e, f.from, text, src.Options); err != nil {
			return d, err
		}
	}
	if d, err = draft.Convert(ctx, src, f.Options); err != nil {
		return d, cli.Invalid(fmt.Errorf("%s: %w", f.from, err))
	}
	return d, nil
}

// localImageVolumes returns the volumes that an image on this machine declares. If Docker or the image is
// missing here, it returns none, and the deploy finds them.
func localImageVolumes(ctx context.Context, image string) []string {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	targets, err := build.Volumes(ctx, "", image)
	if err != nil {
		return nil
	}
	return targets
}

// optionsFor returns the options that resolve paths relative to a file.
func optionsFor(e cli.Env, file string, overrides ...string) (opts compose.Options, err error) {
	opts = compose.Options{Environ: e.Environ, FS: os.DirFS("/")}
	for _, name := range overrides {
		if name, err = filepath.Abs(name); err != nil {
			return opts, err
		}
		opts.Overrides = append(opts.Overrides, name)
	}
	opts.Dir, err = filepath.Abs(filepath.Dir(file))
	return opts, err
}

// parseDraft validates text like the validate command.
func parseDraft(ctx context.Context, e cli.Env, name string, text []byte, opts compose.Options) (*compose.Project, error) {
	project, err := compose.Parse(ctx, name, text, opts)
	v, err := validationOf(name, project, err)
	if err != nil {
		return nil, err
	}
	if !v.Valid {
		printFileProblems(e, v)
		return nil, cli.Invalid(fmt.Errorf("%s is invalid: %s; nothing was written", name, console.Counted(len(v.Errors), "problem")))
	}
	return project, nil
}

// create writes a new file and fails if it already exists.
func create(name string, text []byte) error {
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return cli.Refused(name+" already exists and will not be overwritten", "choose another file with --output, or move the existing file")
	}
	if err != nil {
		return err
	}
	_, err = file.Write(text)
	return errors.Join(err, file.Close())
}

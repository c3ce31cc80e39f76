package deploy

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/composebuild"
	"github.com/supervisord/supervisord/internal/state"
)

// validation is the output of the validate command.
type validation struct {
	File     string            `json:"file"`
	Valid    bool              `json:"valid"`
	Errors   []fileProblem     `json:"errors"`
	Warnings []fileProblem     `json:"warnings"`
	Services []validateService `json:"services"`
}

// fileProblem is one error or warning. Line and Column are 1-based.
type fileProblem struct {
	File    string `json:"file"`
	Line    int    `json:"line"`
	Column  int    `json:"column"`
	Key     string `json:"key,omitempty"`
	Problem string `json:"problem"`
	Want    string `json:"want,omitempty"`
}

type validateService struct {
	Name     string `json:"name"`
	Image    string `json:"image"`
	Replicas int    `json:"replicas"`
	Min      int    `json:"min,omitzero"`
	Max      int    `json:"max,omitzero"`
	Stateful bool   `json:"stateful"`
	Global   bool   `json:"global,omitempty"`
	// SidecarOf is the service whose instances each get one instance of this service.
	SidecarOf string `json:"sidecar_of,omitempty"`
	// Exposure is why the service's data would be lost with its host, if it would.
	Exposure state.Exposure `json:"exposure,omitempty"`
	// Unprotected names the volumes and directories that are in no backup.
	Unprotected []string `json:"unprotected,omitempty"`
}

// Validate returns the validate command.
func Validate(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "validate [FILE [OVERRIDE...]]",
		Short: "Validate a compose file (no daemon required)",
		Long: `Validate a compose file the same way the daemon does. No daemon is required. All
errors are printed as file:line:column: key: message. Additional files are
merged into the first, as with docker compose -f FILE -f OVERRIDE. If the
systemd service is installed, backup directories that it cannot write to are
also reported.`,
		Example: `  supervisord validate
  supervisord validate docker-compose.yml docker-compose.prod.yml`,
		Args: cobra.ArbitraryArgs,
	}
	p := cli.NewPrinter(e, c)
	files := composeFiles(c)
	preview := c.Flags().Bool("preview", false, "with --project, validate the file for a project that expires")
	envFile := c.Flags().String("env-file", "", envFileUsage)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		args, err := files(args)
		if err != nil {
			return err
		}
		if *preview && e.To.Project() == "" {
			return cli.Usage(errors.New("--preview requires --project"))
		}
		if *envFile != "" && e.To.Project() == "" {
			return cli.Usage(errors.New("--env-file requires --project"))
		}
		options := cli.ComposeOptions(e, args[1:])
		if options.DotEnv, err = findEnvFile(*envFile); err != nil {
			return err
		}
		if *preview && *envFile == "" {
			path, found, err := previewEnvFile(args[0], options.Side.Name)
			if err != nil {
				return err
			} else if found {
				options.DotEnv = path
				options.KeepDotEnv = true
			}
		}
		options.CannotWrite = installedService(cmd.Context()).cannotWrite
		options.WarnUnstored = true
		options.Side.Preview = *preview
		options.CheckKeys = true
		options.PlaceholderKeys = true
		project, err := cli.LoadProject(cmd.Context(), e.In, args[0], options)
		if err == nil {
			project.Warnings = append(project.Warnings, composebuild.Warnings(project.Builds)...)
		}
		if err == nil && options.Side.Name != "" {
			err = checkSidePaths(mainComposeFile(e), args[0], project, options)
		}
		v, err := validationOf(args[0], project, err)
		if err != nil {
			return err
		}
		return reportValidation(e, p, v)
	}
	return c
}

// reportValidation prints the result, and returns an error if the file is invalid.
func reportValidation(e cli.Env, p *cli.Printer, v validation) error {
	if !p.JSON {
		printFileProblems(e, v)
	}
	if p.JSON || v.Valid {
		if err := p.Print(v, func(s console.Screen) { printValid(s, v) }); err != nil {
			return err
		}
	}
	switch {
	case v.Valid:
		return nil
	case p.JSON:
		return cli.Usage(cli.ErrReported)
	}
	return cli.Invalid(fmt.Errorf("%s is invalid: %s", v.File, console.Counted(len(v.Errors), "problem")))
}

// checkSidePaths reports the paths of a side project that a deploy would reject because they are in the
// directory of mainFile. If mainFile does not exist, as on a laptop, the hosts may use another directory,
// so the paths are only added to the project's warnings.
func checkSidePaths(mainFile, file string, project *compose.Project, o compose.Options) error {
	dir, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		return fmt.Errorf("find the project directory: %w", err)
	}
	if file == "-" {
		file = cli.StdinName
	}
	paths := append(compose.HostPaths(project.Spec), dir)
	for _, path := range project.Files {
		if o.DotEnv != "" && path == filepath.Join(dir, ".env") {
			path = o.DotEnv
		} else if path == filepath.Join(dir, compose.OriginalDotEnv) {
			path = filepath.Join(dir, ".env")
		}
		if cli.Exists(path) {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	mainDir := filepath.Dir(mainFile)
	ownDir := filepath.Join(mainDir, ".projects", o.Side.Name)
	var errs []error
	for _, path := range slices.Compact(paths) {
		switch path = filepath.Clean(path); {
		case !isInside(mainDir, path), isInside(ownDir, path):
		case !cli.Exists(mainFile):
			project.Warnings = append(project.Warnings, compose.Warning{
				File: file, Line: 1, Col: 1,
				Text: fmt.Sprintf("a deploy rejects %s if the main project is in %s on the hosts", path, mainDir),
			})
		default:
			errs = append(errs, &compose.Error{
				File: file, Line: 1, Col: 1,
				Problem: fmt.Sprintf("%s belongs to the main project, so project %s cannot use it", path, o.Side.Name),
				Want:    "the project's own files, in a directory outside " + mainDir,
			})
		}
	}
	return errors.Join(errs...)
}

// validationOf separates problems in the file, which are part of the result,
// from failures to read it, which are returned as errors.
func validationOf(file string, project *compose.Project, err error) (validation, error) {
	v := validation{File: file, Errors: []fileProblem{}, Warnings: []fileProblem{}, Services: []validateService{}}
	if err != nil {
		for _, p := range problemsOf(err) {
			v.Errors = append(v.Errors, fileProblem{p.File, p.Line, p.Col, p.Key, p.Problem, p.Want})
		}
		if len(v.Errors) == 0 && errors.Is(err, fs.ErrNotExist) {
			return v, cli.Usage(err)
		}
		if len(v.Errors) == 0 {
			return v, err
		}
		return v, nil
	}
	v.Valid = true
	for _, w := range project.Warnings {
		v.Warnings = append(v.Warnings, fileProblem{File: w.File, Line: w.Line, Column: w.Col, Key: w.Key, Problem: w.Text})
	}
	for _, name := range slices.Sorted(maps.Keys(project.Spec.Services)) {
		service := validatedOf(project.Spec.Services[name])
		service.Exposure, service.Unprotected = project.Spec.ExposureOf(name), project.Spec.Unprotected(name)
		v.Services = append(v.Services, service)
	}
	return v, nil
}

func validatedOf(s state.Service) validateService {
	out := validateService{Name: s.Name, Image: s.Container.Image, Replicas: s.Replicas, Stateful: s.Stateful, Global: s.Global}
	if out.SidecarOf = s.SidecarOf(); out.SidecarOf != "" {
		out.Replicas = 1
	}
	if s.Autoscale != nil {
		out.Min = s.MinInstances()
		out.Max = s.Autoscale.Max
	}
	return out
}

// problemsOf returns the problems joined in err.
func problemsOf(err error) []*compose.Error {
	var joined interface{ Unwrap() []error }
	if errors.As(err, &joined) {
		var all []*compose.Error
		for _, e := range joined.Unwrap() {
			all = append(all, problemsOf(e)...)
		}
		return all
	}
	if p, ok := errors.AsType[*compose.Error](err); ok {
		return []*compose.Error{p}
	}
	return nil
}

func printFileProblems(e cli.Env, v validation) {
	for _, p := range v.Errors {
		fmt.Fprintln(e.Err, (&compose.Error{File: p.File, Line: p.Line, Col: p.Column, Key: p.Key, Problem: p.Problem, Want: p.Want}).Error())
	}
	for _, w := range v.Warnings {
		fmt.Fprintln(e.Err, "warning:", compose.Warning{File: w.File, Line: w.Line, Col: w.Column, Key: w.Key, Text: w.Problem})
	}
}

func printValid(s console.Screen, v validation) {
	s.Printf("%s is valid: %s\n", v.File, console.Counted(len(v.Services), "service"))
	rows := [][]console.Cell{console.Cells("SERVICE", "INSTANCES", "IMAGE")}
	exposures := map[string]cli.Exposure{}
	for _, service := range v.Services {
		if service.Exposure != "" {
			exposures[service.Name] = cli.Exposure{Kind: service.Exposure, Unprotected: service.Unprotected}
		}
		count := strconv.Itoa(service.Replicas)
		if service.Global {
			count = "1 per host"
		}
		if service.SidecarOf != "" {
			count = "1 per " + service.SidecarOf
		}
		if service.Max > 0 {
			count = fmt.Sprintf("%d–%d, starts with %d", service.Min, service.Max, service.Replicas)
		}
		rows = append(rows, console.Cells(service.Name, count, service.Image))
	}
	s.Table(rows)
	cli.PrintExposures(s, exposures)
}

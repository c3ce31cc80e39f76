package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/internal/base/suggest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// ignoresProject reports whether a command means the same in every project, and cannot change
// the main project. That includes the commands that only group subcommands.
func ignoresProject(path string) bool {
	group, _, _ := strings.Cut(path, " ")
	return slices.Contains([]string{"", "backup", "cache", "data", "hosts"}, path) ||
		slices.Contains([]string{"projects", "context", "completion", "version", "whoami"}, group)
}

// SelectProject validates --project for a command. A command that neither takes nor ignores it
// rejects the flag, so that a new command cannot act on the main project by omission.
func (e Env) SelectProject(cmd *cobra.Command) error {
	if cmd.Hidden {
		// These are helper programs, and the command behind shell completion.
		return nil
	}
	name := e.To.project
	e.To.project = ""
	_, path, _ := strings.Cut(cmd.CommandPath(), " ")
	switch {
	case !cmd.Flags().Changed("project") || ignoresProject(path):
		return nil
	case !suggest.TakesProject(path):
		return &usageError{
			err:  errors.New("this command does not support side projects"),
			hint: "to run it for the main project or the entire cluster, " + omitProject,
		}
	case name == "":
		// This is usually an unset variable in a script.
		return &usageError{err: errors.New("--project is empty"), hint: "for the main project, " + omitProject}
	}
	if err := state.CheckProjectName(name); err != nil {
		return Invalid(err)
	}
	e.To.project = name
	e.To.check = func(client *api.Client) error { return e.checkSideProject(cmd.Context(), client) }
	return nil
}

const omitProject = "omit --project and unset SUPERVISORD_PROJECT"

// checkSideProject rejects the name of the main project, which a branch may have by accident.
func (e Env) checkSideProject(ctx context.Context, client *api.Client) error {
	all, err := client.Projects(ctx)
	if errors.Is(err, api.ErrUnreachable) && !e.To.Remote() {
		// The command reports this error itself, or starts the daemon.
		return nil
	}
	if slices.ContainsFunc(all.Projects, func(p api.Project) bool { return p.Main && p.Name == e.To.project }) {
		return Refused(e.To.project+" is the main project", "choose another name, or "+omitProject)
	}
	return err
}

// Project returns the selected side project, or "" for the main project.
func (c *Connection) Project() string {
	if c == nil {
		return ""
	}
	return c.project
}

// Qualify returns the name that responses use for a service or instance of the selected project.
func (e Env) Qualify(name string) string {
	if name == "" {
		return ""
	}
	return state.Qualify(e.To.Project(), state.Unqualify(e.To.Project(), name))
}

// QualifyAll applies Qualify to each name.
func (e Env) QualifyAll(names []string) (qualified []string) {
	for _, name := range names {
		qualified = append(qualified, e.Qualify(name))
	}
	return qualified
}

// ScopeHints renders the commands that a message suggests for the selected project.
func (e Env) ScopeHints(message string) string { return suggest.In(e.To.Project(), message) }

// AllProjects returns a client whose lists span all projects, for commands that concern a
// host. If client has a project, it returns client.
func AllProjects(ctx context.Context, client *api.Client) (*api.Client, error) {
	// An older daemon rejects a client with a project, and reports no side projects.
	status, err := client.Status(ctx)
	if err != nil || status.SideProjects == 0 || client.Project() != "" {
		return client, err
	}
	return client.InProject("*"), nil
}

// CheckContainerArgs catches a --project among the arguments after the service's name, which
// go to the container.
func (e Env) CheckContainerArgs(ctx context.Context, args []string) {
	at := slices.IndexFunc(args, func(arg string) bool {
		return arg == "--" || arg == "--project" || strings.HasPrefix(arg, "--project=")
	})
	if at < 0 || args[at] == "--" {
		return
	}
	program := args[0]
	if strings.HasPrefix(program, "-") {
		program = "the container"
	} else if e.To.project != "" {
		return
	}
	name, joined := strings.CutPrefix(args[at], "--project=")
	if !joined && at+1 < len(args) {
		name = args[at+1]
	}
	e.To.check = func(client *api.Client) error { return e.checkPassedProject(ctx, client, program, name) }
}

// checkPassedProject rejects a --project for a container's program if it names a side project. Programs
// such as gcloud have the same flag, so other values pass.
func (e Env) checkPassedProject(ctx context.Context, client *api.Client, program, name string) error {
	all, err := client.Projects(ctx)
	if err != nil && !errors.Is(err, api.ErrNotFound) {
		return err
	}
	side := slices.DeleteFunc(all.Projects, func(p api.Project) bool { return p.Main })
	if slices.ContainsFunc(side, func(p api.Project) bool { return p.Name == name }) {
		return &usageError{
			err:  errors.New("put --project before the service's name"),
			hint: "to pass the flag to " + program + " instead, put -- after the service's name",
		}
	}
	if len(side) > 0 {
		fmt.Fprintf(e.Err, "warning: --project is passed to %s; to select a project, put it before the service's name\n", program)
	}
	return nil
}

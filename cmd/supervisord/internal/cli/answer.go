package cli

import (
	"context"
	"errors"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Printer prints a command's result as text or, with --json, as JSON.
type Printer struct {
	Env
	JSON bool
}

// NewPrinter adds --json to a command and returns its Printer.
func NewPrinter(e Env, c *cobra.Command) *Printer {
	p := &Printer{Env: e}
	c.Flags().BoolVar(&p.JSON, "json", false, "print JSON")
	return p
}

// Print prints answer as JSON if --json is set, and calls text otherwise.
func (p *Printer) Print(answer any, text func(console.Screen)) error {
	if p.JSON {
		return console.JSON(p.Out, answer)
	}
	text(p.Screen())
	return nil
}

// Answer configures c to call the daemon and print the response.
func Answer[T any](e Env, c *cobra.Command, call func(context.Context, *api.Client, []string) (T, error), text func(console.Screen, T)) *cobra.Command {
	p := NewPrinter(e, c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		return e.WithClient(func(client *api.Client) error {
			answer, err := call(cmd.Context(), client, args)
			if err != nil {
				return err
			}
			return p.Print(answer, func(s console.Screen) { text(s, answer) })
		})
	}
	return c
}

// AboutService adds the closest service name as a suggestion to a not-found
// error.
func AboutService(ctx context.Context, client *api.Client, name string, err error) error {
	if !errors.Is(err, api.ErrNotFound) {
		return err
	}
	answer, failed := client.Services(ctx)
	if failed != nil {
		return err
	}
	var names []string
	for _, s := range answer.Services {
		names = append(names, state.Unqualify(client.Project(), s.Name))
	}
	near := nearest(state.Unqualify(client.Project(), name), names)
	if near == "" {
		return err
	}
	return &api.Error{Status: http.StatusNotFound, Message: err.Error(), Hint: "did you mean " + near + "?"}
}

// Refused returns an error for a request that the command rejects without
// calling the daemon.
func Refused(message, hint string) error {
	return &api.Error{Status: http.StatusConflict, Message: message, Hint: hint}
}

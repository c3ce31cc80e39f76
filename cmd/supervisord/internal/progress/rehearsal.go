package progress

import (
	"context"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/supervisor/problems"
	"github.com/supervisord/supervisord/supervisor/state"
)

// rehearsal is the result of a rehearsal of the host pool.
type rehearsal struct {
	Machine string          `json:"machine"`
	Steps   []rehearsalStep `json:"steps"`
	Passed  bool            `json:"passed"`
	Error   string          `json:"error,omitempty"`
}

type rehearsalStep struct {
	Name    string  `json:"name"`
	Seconds float64 `json:"seconds"`
}

// rehearsalOf derives a result from the events of a machine.
func rehearsalOf(machine string, events []state.Event) rehearsal {
	r := rehearsal{Machine: machine, Steps: []rehearsalStep{}}
	steps := map[state.EventKind]string{
		state.EventMachineCreated: "create", state.EventMachineJoined: "join",
		state.EventMachineDeleting: "leave", state.EventMachineDeleted: "delete",
	}
	var start time.Time
	joined := false
	for _, e := range events {
		switch {
		case e.Kind == state.EventMachineRequested:
			start = e.At
		case e.Kind == state.EventMachineFailed, e.Kind == state.EventMachineDeleting && !joined,
			// A deletion has a reason only if the provider did not confirm it.
			e.Kind == state.EventMachineDeleted && e.Reason != "":
			r.Error = e.Reason
			return r
		case steps[e.Kind] != "":
			r.Steps = append(r.Steps, rehearsalStep{steps[e.Kind], e.At.Sub(start).Seconds()})
			start, joined = e.At, joined || e.Kind == state.EventMachineJoined
			r.Passed = joined && e.Kind == state.EventMachineDeleted
		}
	}
	return r
}

// Rehearsal prints the steps of a rehearsal of the host pool. It returns an error unless the machine
// is created, joins and is deleted.
func (w *Watch) Rehearsal(ctx context.Context, client *api.Client, started api.PoolRehearsal) error {
	r, unfinished := w.awaitRehearsal(ctx, client, started)
	if w.JSON {
		if err := console.JSON(w.Out, r); err != nil {
			return err
		}
	} else if len(r.Steps) > 0 {
		rows := [][]console.Cell{console.Cells("STEP", "SECONDS")}
		for _, step := range r.Steps {
			rows = append(rows, console.Cells(step.Name, fmt.Sprintf("%.1f", step.Seconds)))
		}
		w.Screen().Table(rows)
	}
	switch {
	case unfinished != nil:
		return w.unfinished("the rehearsal with "+r.Machine, unfinished, "supervisord hosts")
	case !r.Passed:
		return fmt.Errorf("the rehearsal with %s failed: %s", r.Machine, r.Error)
	case !w.JSON:
		w.Screen().Printf("%s was created, joined the cluster and was deleted\n", r.Machine)
	}
	return nil
}

func (w *Watch) awaitRehearsal(ctx context.Context, client *api.Client, started api.PoolRehearsal) (rehearsal, error) {
	ctx, cancel := cli.WithTimeout(ctx, w.Timeout)
	defer cancel()
	p := &events{Watch: w, client: client, after: started.LastEvent, scope: scope{host: started.Machine}}
	var seen []state.Event
	r, after, reported := rehearsalOf(started.Machine, nil), started.LastEvent, ""
	err := p.until(ctx, func() (bool, error) {
		found, err := client.FindEvents(ctx, api.EventFilter{Hosts: []string{r.Machine}}, &after, maxEvents)
		if err != nil {
			return false, err
		}
		for _, e := range found.Events {
			seen, after = append(seen, e), e.Seq
		}
		if r = rehearsalOf(r.Machine, seen); r.Passed || r.Error != "" {
			return true, nil
		}
		// Failed calls to list or delete are retried without an event.
		status, err := client.Status(ctx)
		for _, problem := range status.Problems {
			if problem.Key == problems.PoolFailing && problem.Summary != reported {
				reported = problem.Summary
				p.line(status.At, "open problem: "+reported)
			}
		}
		return false, err
	})
	return r, err
}

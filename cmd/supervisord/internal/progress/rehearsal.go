package progress

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// rehearsal is the result of a rehearsal of the host pool.
type rehearsal struct {
	Machine string          `json:"machine"`
	Steps   []rehearsalStep `json:"steps"`
	Passed  bool            `json:"passed"`
	Error   string          `json:"error,omitempty"`
	// Kept means that the machine remains for inspection.
	Kept bool `json:"kept,omitempty"`
}

type rehearsalStep struct {
	Name    string  `json:"name"`
	Seconds float64 `json:"seconds"`
}

// rehearsalOf derives a result from the events of a machine.
func rehearsalOf(started api.PoolRehearsal, events []state.Event) rehearsal {
	r := rehearsal{Machine: started.Machine, Steps: []rehearsalStep{}}
	r.Kept = slices.ContainsFunc(events, func(e state.Event) bool { return e.Kind == state.EventMachineKept })
	steps := map[state.EventKind]string{
		state.EventMachineCreated: "create", state.EventMachineJoined: "join",
		state.EventMachineDeleting: "leave", state.EventMachineDeleted: "delete",
	}
	var start time.Time
	lastStep := cmp.Or(string(started.LastCheck), "join")
	proven := false
	for _, e := range events {
		step := steps[e.Kind]
		if e.Kind == state.EventMachineChecked {
			step = e.Object
		}
		switch {
		case e.Kind == state.EventMachineRequested:
			start = e.At
		case e.Kind == state.EventMachineFailed, e.Kind == state.EventMachineDeleting && !proven,
			// A deletion has a reason only if the provider did not confirm it.
			e.Kind == state.EventMachineDeleted && e.Reason != "":
			r.Error = e.Reason
			return r
		case e.Kind == state.EventMachineKept:
			r.Passed = proven
			return r
		case step != "":
			r.Steps = append(r.Steps, rehearsalStep{step, e.At.Sub(start).Seconds()})
			start = e.At
			proven = proven || step == lastStep
			r.Passed = proven && e.Kind == state.EventMachineDeleted
		}
	}
	return r
}

// Rehearsal prints the steps of a rehearsal of the host pool. It returns an error unless the machine
// is created, joins, passes its checks, and is deleted or kept.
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
	if r.Kept {
		fmt.Fprintf(w.Err, "%s is kept, and billed, for %.0f minutes. To delete it now, run supervisord hosts remove %[1]s\n",
			r.Machine, state.KeepMachineFor.Minutes())
	}
	switch {
	case unfinished != nil:
		return w.unfinished("the rehearsal with "+r.Machine, unfinished, "supervisord hosts")
	case !r.Passed && !r.Kept && len(r.Steps) > 0 && started.LastCheck != "":
		return fmt.Errorf("the rehearsal with %s failed: %s\nTo inspect a machine, run supervisord hosts rehearse --keep", r.Machine, r.Error)
	case !r.Passed:
		return fmt.Errorf("the rehearsal with %s failed: %s", r.Machine, r.Error)
	case !w.JSON && r.Kept:
		w.Screen().Printf("%s was created, joined the cluster and passed all checks\n", r.Machine)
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
	r := rehearsalOf(started, nil)
	after := started.LastEvent
	reported := ""
	err := p.until(ctx, func() (bool, error) {
		found, err := client.FindEvents(ctx, api.EventFilter{Hosts: []string{r.Machine}}, &after, maxEvents)
		if err != nil {
			return false, err
		}
		for _, e := range found.Events {
			seen = append(seen, e)
			after = e.Seq
		}
		if r = rehearsalOf(started, seen); r.Passed || r.Kept || r.Error != "" {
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

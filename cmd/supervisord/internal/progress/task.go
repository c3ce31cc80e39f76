package progress

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Task holds the flags of a command that runs a task on a host: a backup, a
// restore test or a restore.
type Task struct {
	cli.Env
	Detach bool
	JSON   bool
	// ReadyTimeout limits the wait for services after a restore. Zero selects the default.
	ReadyTimeout time.Duration
	// timeout limits the wait for the task. Zero means no limit.
	timeout time.Duration
}

// Register adds the flags.
func (w *Task) Register(c *cobra.Command) {
	c.Flags().BoolVarP(&w.Detach, "detach", "d", false, "do not wait for the result")
	c.Flags().BoolVar(&w.JSON, "json", false, "print the result as JSON")
	cli.RegisterTimeout(c, &w.timeout, 0)
}

// Follow prints the progress of a task until it finishes, and returns an error
// if the task fails. After a restore, it also waits until the services are ready
// and the jobs that run again have completed.
func (w *Task) Follow(ctx context.Context, client *api.Client, begun api.TaskAnswer) error {
	end, err := w.Result(ctx, client, begun)
	if err != nil || w.Detach || begun.Ended {
		return err
	}
	// This comes first, because a service may be unable to become ready without the migration.
	if err := w.checkMigrations(end.Result.Missing); err != nil {
		return err
	}
	if err := w.AwaitRestored(ctx, client, end); err != nil || len(end.Restored) == 0 {
		return err
	}
	return w.awaitJobs(ctx, client, end.Result.Jobs)
}

// Result is Follow without the wait for services. With Detach, it returns begun.
func (w *Task) Result(ctx context.Context, client *api.Client, begun api.TaskAnswer) (api.TaskAnswer, error) {
	fmt.Fprintf(w.Err, "task %s on %s\n", begun.Task.ID, begun.Task.Host)
	if begun.Ended {
		fmt.Fprintf(w.Err, "already done: %s was restored at %s, so nothing was changed; to discard the writes since then, add --again\n",
			begun.Task.Backup, begun.Result.Ended.UTC().Format(time.RFC3339))
	} else if begun.Repeated {
		fmt.Fprintln(w.Err, "following the same restore, which is already running")
	}
	if w.Detach || begun.Ended {
		if w.JSON {
			return begun, console.JSON(w.Out, begun)
		}
		return begun, nil
	}
	waiting, cancel := cli.WithTimeout(ctx, w.timeout)
	defer cancel()
	end, err := w.end(waiting, client, begun.Task.ID)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("not finished after %s", w.timeout)
	}
	if err != nil {
		next := "supervisord backup list shows the result"
		if begun.Task.ChangesLiveData() && !end.Task.Irrevocable() {
			next += ", and supervisord cancel " + begun.Task.Uses() + " cancels it"
		}
		return end, fmt.Errorf("task %s: %w. It continues; %s", begun.Task.ID, err, next)
	}
	if w.JSON {
		if err := console.JSON(w.Out, end); err != nil {
			return end, err
		}
	}
	if end.Result.Error != "" {
		return end, fmt.Errorf("%s: %s", TaskName(end.Task.Kind), end.Result.Error)
	}
	if !w.JSON {
		w.Screen().Printf("%s\n", taskSentence(end))
	}
	return end, partial(end)
}

// partial returns an error if a backup is missing from some targets.
func partial(end api.TaskAnswer) error {
	if end.Record == nil || !end.Record.Partial || end.Task.Kind != "backup" {
		return nil
	}
	var missing []string
	for _, target := range console.SortedKeys(end.Record.Missing) {
		missing = append(missing, target+": "+end.Record.Missing[target])
	}
	return fmt.Errorf("the backup is incomplete: it is missing in %s", strings.Join(missing, "; "))
}

// TaskName returns the name that users see for a kind of task.
func TaskName(kind state.TaskKind) string {
	if kind == state.TaskRestoreTest {
		return "restore test"
	}
	return string(kind)
}

func taskSentence(a api.TaskAnswer) string {
	if a.Result.Detail == "" {
		return fmt.Sprintf("%s of %s is done", TaskName(a.Task.Kind), a.Task.Service)
	}
	return fmt.Sprintf("%s: %s", TaskName(a.Task.Kind), a.Result.Detail)
}

func (w *Task) end(ctx context.Context, client *api.Client, id string) (api.TaskAnswer, error) {
	var last api.TaskProgress
	for {
		a, err := client.Task(ctx, id)
		switch {
		case ctx.Err() != nil:
			return a, ctx.Err()
		case errors.Is(err, api.ErrUnreachable), errors.Is(err, api.ErrUnavailable):
		case err != nil:
			return a, err
		case a.Ended:
			return a, nil
		case a.Progress != nil:
			if p := *a.Progress; p.Phase != last.Phase || p.Seconds-last.Seconds >= progressGap(last.Seconds) {
				if p.AwaySeconds > 0 && last.AwaySeconds == 0 {
					fmt.Fprintf(w.Err, "%s stops for about %.0f s; new connections wait for it\n", p.Service, p.AwaySeconds)
				}
				fmt.Fprintf(w.Err, "  %s\n", progressLine(p, last))
				last = p
			}
		}
		select {
		case <-ctx.Done():
			return a, ctx.Err()
		case <-time.After(pollInterval):
		}
	}
}

// progressGap returns the seconds until the next line about the same phase, so that a long task prints few.
func progressGap(elapsed float64) float64 { return min(max(1, elapsed/2), 60) }

// progressLine formats a task's progress, with the rate since the previous
// line.
func progressLine(p, last api.TaskProgress) string {
	line := fmt.Sprintf("%-9s %6.1fs  %10s of data  %10s stored", p.Phase, p.Seconds, console.Bytes(p.Dumped), console.Bytes(p.Stored))
	if d := p.Seconds - last.Seconds; d > 0 && p.Dumped >= last.Dumped {
		line += fmt.Sprintf("  %s/s", console.Bytes(int64(float64(p.Dumped-last.Dumped)/d)))
	}
	return line
}

// turnInterval is the pause before a request that must wait is repeated.
const turnInterval = time.Second

// InTurn repeats a request while another operation blocks it, and prints what it waits for.
// A timeout of zero means no limit.
func InTurn[T any](ctx context.Context, out io.Writer, timeout time.Duration, request func() (T, error)) (T, error) {
	ctx, cancel := cli.WithTimeout(ctx, timeout)
	defer cancel()
	announced := ""
	for {
		response, err := request()
		busy, rejected := errors.AsType[*api.Error](err)
		if !rejected || busy.WaitsFor == "" {
			return response, err
		}
		if busy.WaitsFor != announced {
			announced = busy.WaitsFor
			fmt.Fprintf(out, "waiting for %s to finish\n", announced)
			if busy.Hint != "" {
				fmt.Fprintln(out, busy.Hint)
			}
		}
		if ctxtime.Sleep(ctx, turnInterval) != nil {
			return response, &api.Error{Status: busy.Status, Message: "nothing was started, because " + busy.Message, Hint: busy.Hint}
		}
	}
}

// Begin starts a task once no other operation blocks it.
func (w *Task) Begin(ctx context.Context, request func() (api.TaskAnswer, error)) (api.TaskAnswer, error) {
	return InTurn(ctx, w.Err, w.timeout, request)
}

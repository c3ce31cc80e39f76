package dump

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestSessionReportsAFailedStatementPromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Like Docker and os/exec, this returns only once a write has failed.
		exitsAfterAStatement := execFunc(func(_ context.Context, c Command) (int, error) {
			for buffer := make([]byte, 4096); ; {
				if n, err := c.Stdin.Read(buffer); err != nil || n > 1 {
					_, next := c.Stdin.Read(buffer)
					return 1, errors.Join(err, next)
				}
			}
		})
		d, err := newDriver(Options{Engine: "mysql"}, exitsAfterAStatement, nil)
		if err != nil {
			t.Fatal(err)
		}
		s := d.base().open(t.Context(), myAsk)
		defer s.close()
		time.Sleep(time.Hour)
		start := time.Now()
		_, err = s.ask(t.Context(), "SELECT;")
		if _, exited := errors.AsType[*ToolError](err); !exited || time.Since(start) > 100*time.Millisecond {
			t.Errorf("after %s of virtual time: %v", time.Since(start), err)
		}
	})
}

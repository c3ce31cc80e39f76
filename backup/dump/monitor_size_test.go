package dump_test

import (
	"bufio"
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
)

// growingServer responds to a Monitor's polls. Its size is the number of the poll, and
// a size query takes the given time.
type growingServer time.Duration

func (s growingServer) Exec(_ context.Context, c dump.Command) (int, error) {
	polls := bufio.NewScanner(c.Stdin)
	for n := 0; polls.Scan(); {
		what, mark, ok := strings.Cut(polls.Text(), " ")
		if !ok {
			continue
		}
		n++
		size := 0
		if what == "all" {
			time.Sleep(time.Duration(s))
			size = n
		}
		fmt.Fprintf(c.Stdout, "{\"version\": \"15\", \"size\": %d}\n%s\n", size, mark)
	}
	return 0, polls.Err()
}

func TestMonitorQueriesCheapSizesMoreOften(t *testing.T) {
	for took, every := range map[time.Duration]int64{50 * time.Millisecond: 4, 1500 * time.Millisecond: 10, 5 * time.Second: 20} {
		synctest.Test(t, func(t *testing.T) {
			m, err := dump.NewMonitor(t.Context(), dump.Options{Engine: "postgres"}, growingServer(took))
			if err != nil {
				t.Fatal(err)
			}
			defer m.Close()
			for n := range 2*every + 1 {
				if a, err := m.Look(t.Context()); err != nil || a.Size != 1+n/every*every {
					t.Fatalf("queries of %s: poll %d has the size of poll %d, want a query every %d polls: %v", took, n+1, a.Size, every, err)
				}
			}
		})
	}
}

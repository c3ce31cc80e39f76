package sandbox

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/state"
)

// fakePsql responds to samples: with 1 session through a lasting connection, and with 2 through a single query.
type fakePsql struct {
	// lasts is the number of queries after which a lasting connection ends.
	lasts       int
	down        bool
	connections atomic.Int32
}

func (f *fakePsql) Run(_ context.Context, _ string, c dump.Command) (int, error) {
	if f.down {
		return 0, errors.New("the container is not running")
	}
	if _, lasting := c.Stdin.(*io.PipeReader); !lasting {
		_, err := fmt.Fprintln(c.Stdout, `{"sessions": 2}`)
		return 0, err
	}
	f.connections.Add(1)
	lines := bufio.NewScanner(c.Stdin)
	for left := f.lasts; left > 0 && lines.Scan(); {
		if marker, ends := strings.CutPrefix(lines.Text(), `\echo `); ends {
			if _, err := fmt.Fprintf(c.Stdout, "{\"sessions\": 1}\n%s\n", marker); err != nil {
				return 0, err
			}
			left--
		}
	}
	return 2, lines.Err()
}

func TestSamplesSurviveTheLastingConnection(t *testing.T) {
	for name, c := range map[string]struct {
		lasts       int
		want        string
		connections int32
	}{
		"that stays":         {100, "11111", 1},
		"that a job ends":    {2, "11211", 2},
		"that cannot log in": {0, "22222", 1},
	} {
		inBubble(t, name, func(t *testing.T) {
			psql := &fakePsql{lasts: c.lasts}
			server := Postgres(psql)(t.Context(), "copy", state.Service{})
			defer server.Close()
			var got string
			for range len(c.want) {
				s, err := server.Sample(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				got += fmt.Sprint(s.Sessions)
				time.Sleep(sampleEvery)
			}
			if n := psql.connections.Load(); got != c.want || n != c.connections {
				t.Errorf("the samples are %s from %d connections, want %s from %d", got, n, c.want, c.connections)
			}
		})
	}
}

func TestStoppedCopyFailsEveryQuery(t *testing.T) {
	server := Postgres(&fakePsql{down: true})(t.Context(), "copy", state.Service{})
	defer server.Close()
	wantError(t, server.Settle(t.Context()), "list the copy's databases")
	_, err := server.Catalog(t.Context(), nil)
	wantError(t, err, "list the copy's databases")
	_, err = server.Sample(t.Context())
	wantError(t, err, "read the copy's locks")
}

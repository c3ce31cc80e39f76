package pitr

import (
	"context"
	"os"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// hostFiles implements Files without a container.
type hostFiles struct{}

func (hostFiles) ReadFile(_ context.Context, _, path string, _ int64) ([]byte, error) {
	return os.ReadFile(path)
}

func TestStoppedServerLacksWALOnlyIfItHasGoneBack(t *testing.T) {
	testenv.CI(t)
	s := newSite(t)
	p := s.primary
	p.sql("CREATE TABLE orders (n int)")
	s.base()
	copyAs := func(suffix, mode string) {
		p.stop(mode)
		p.tools.Run("cp", "-a", p.dir, p.dir+suffix)
		p.start()
		p.await("SELECT 1", "1")
	}
	copyAs(".stopped", "fast")
	p.sql("INSERT INTO orders VALUES (1)")
	copyAs(".crashed", "immediate")
	p.sql("INSERT INTO orders VALUES (2); SELECT pg_switch_wal()")
	p.sql("INSERT INTO orders VALUES (3)")
	s.archive()
	source := s.chain().Source
	known := state.KnownWAL{System: source.System, SegmentSize: source.SegmentSize, Timeline: source.Timeline, End: s.chain().Head().End}
	copyAs(".current-crashed", "immediate")
	copyAs(".current", "fast")

	for suffix, want := range map[string]bool{".stopped": true, ".crashed": true, ".current-crashed": false, ".current": false} {
		known.Directory = p.dir + suffix
		if lacks, at, err := LacksWAL(t.Context(), hostFiles{}, "", known); lacks != want || at.IsZero() == want || err != nil {
			t.Errorf("%s: lacks WAL: %t, since %s: %v", suffix, lacks, at, err)
		}
		other := known
		other.System = "1"
		if lacks, _, err := LacksWAL(t.Context(), hostFiles{}, "", other); lacks || err != nil {
			t.Errorf("%s: it lacks the WAL of another server: %v", suffix, err)
		}
	}
}

package pitr

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/state"
)

// onMusl is a server whose version() reports another C library.
type onMusl struct{ *process }

func (p onMusl) Run(ctx context.Context, id string, c dump.Command) (int, error) {
	if c.Stdin != nil {
		sql, err := io.ReadAll(c.Stdin)
		if err != nil {
			return 0, err
		}
		c.Stdin = bytes.NewReader(bytes.ReplaceAll(sql, []byte("version()"), []byte("replace(version(), '-gnu', '-musl')")))
	}
	return p.process.Run(ctx, id, c)
}

func TestRestoreRejectsAnotherCLibrary(t *testing.T) {
	s := newSite(t)
	s.primary.sql("CREATE DATABASE shop TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C.UTF-8'")
	s.base()
	s.archive()
	s.restores(time.Time{}, state.Task{}, "SELECT 1", "1")

	s.archiver.Containers = onMusl{s.primary}
	b, err := s.archiver.writeBase(t.Context(), "db", "db", s.chain())
	must(t, err)
	must(t, s.Propose(t.Context(), state.RecordBase{Service: "db", Chain: testChain, Base: b}))
	s.archive()
	if _, _, err := s.restore(time.Time{}, state.Task{}); err == nil || !strings.Contains(err.Error(), "deploy an image with musl") {
		t.Errorf("got %v, want the library to deploy", err)
	}
}

func TestUnknownOrUnusedCLibraryIsAccepted(t *testing.T) {
	must(t, checkLibrary(outcome{Library: "glibc", Localized: true}, replayJob{}))
	must(t, checkLibrary(outcome{Localized: true}, replayJob{library: "musl"}))
	must(t, checkLibrary(outcome{Library: "glibc"}, replayJob{library: "musl"}))
}

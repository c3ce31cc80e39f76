package files

import (
	"archive/tar"
	"fmt"
	"os"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/imagefiles"
)

func manyFiles(count int) files {
	all := files{}
	for n := range count {
		all[fmt.Sprint("é", n)] = fmt.Sprint(n)
	}
	return all
}

func TestSpooledFilesAreComplete(t *testing.T) {
	s, want := newStore(t), manyFiles(directEntries+50)
	put(t, s, "a", "", want)
	expect(t, serve(t, s, "a"), want)
}

func TestTooManyEntriesAreRejectedBeforeTheyAreWritten(t *testing.T) {
	archive := archiveOf(t, manyFiles(maxEntries+100))
	u := unpacker{dir: t.TempDir(), base: t.TempDir(), measure: newStore(t).Measure}
	err := u.unpack(tar.NewReader(archive))
	written, failed := os.ReadDir(u.dir)
	if !imagefiles.IsInvalid(err) || failed != nil || len(written) > directEntries {
		t.Errorf("got %v after %d files: %v", err, len(written), failed)
	}
}

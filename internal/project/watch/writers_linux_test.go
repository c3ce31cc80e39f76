package watch

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/supervisord/supervisord/internal/project/compose"
)

func TestOpenFileIsNotDelivered(t *testing.T) {
	for ending, end := range map[string]func(*testing.T, *watch, *os.File){
		"closed":       func(t *testing.T, _ *watch, f *os.File) { must(t, f.Close()) },
		"never closed": func(_ *testing.T, w *watch, _ *os.File) { w.pace.unclosed = 0 },
		"replaced": func(t *testing.T, _ *watch, f *os.File) {
			replace(t, f.Name(), web("three"))
			_, err := f.WriteString("# to the unlinked file\n")
			must(t, err)
		},
	} {
		t.Run(ending, func(t *testing.T) {
			target := filepath.Join(t.TempDir(), "target.yml")
			file := filepath.Join(t.TempDir(), name)
			write(t, target, web("one"))
			must(t, os.Symlink(target, file))
			calls := 0
			w := &watch{
				file: compose.File{Path: file}, abs: file, pace: defaultPace(), source: silentSource{}, writers: newWriters(),
				onChange: func(*compose.Project, error) { calls++ },
			}
			defer w.writers.close()
			w.reloadIfChanged(t.Context(), false)
			f, err := os.Create(target)
			must(t, err)
			defer f.Close()
			_, err = f.WriteString(web("two"))
			must(t, err)
			if waits := w.reloadIfChanged(t.Context(), false); !waits || calls != 1 {
				t.Fatalf("while the file is open: waits %t after %d calls", waits, calls)
			}
			end(t, w, f)
			if waits := w.reloadIfChanged(t.Context(), false); waits || calls != 2 {
				t.Fatalf("afterward: waits %t after %d calls", waits, calls)
			}
		})
	}
}

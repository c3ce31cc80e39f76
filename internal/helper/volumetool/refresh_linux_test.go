package volumetool

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// texts maps the name of a file to its content, or to "->" and the target of a symbolic link.
type texts map[string]string

func (all texts) fs() fstest.MapFS {
	files := fstest.MapFS{}
	for name, text := range all {
		files[name] = &fstest.MapFile{Data: []byte(text), Mode: 0o644}
		if target, isLink := strings.CutPrefix(text, "->"); isLink {
			files[name] = &fstest.MapFile{Data: []byte(target), Mode: fs.ModeSymlink | 0o777}
		}
	}
	return files
}

func (all texts) archive(t *testing.T) io.Reader {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	err := fs.WalkDir(all.fs(), ".", func(name string, e fs.DirEntry, err error) error {
		h := &tar.Header{Name: "./" + name, Mode: 0o755, Uid: os.Getuid(), Gid: os.Getgid()}
		target, isLink := strings.CutPrefix(all[name], "->")
		switch {
		case err != nil:
			return err
		case e.IsDir():
			h.Typeflag = tar.TypeDir
			return w.WriteHeader(h)
		case isLink:
			h.Typeflag, h.Linkname = tar.TypeSymlink, target
			return w.WriteHeader(h)
		}
		h.Size = int64(len(all[name]))
		err = w.WriteHeader(h)
		_, failed := io.WriteString(w, all[name])
		return errors.Join(err, failed)
	})
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return &archive
}

func (all texts) volume(t *testing.T) string {
	dir := t.TempDir()
	if err := os.CopyFS(dir, all.fs()); err != nil {
		t.Fatal(err)
	}
	return dir
}

// refreshed refreshes a volume from the first image, and returns the volume's files.
func refreshed(t *testing.T, volume string, onlyAdds bool, images ...texts) texts {
	t.Helper()
	var sums []Sums
	for _, image := range images {
		one, err := SumArchive(image.archive(t))
		if err != nil {
			t.Fatal(err)
		}
		sums = append(sums, one)
	}
	plan, err := json.Marshal(PlanRefresh(sums[0], sums[1:], onlyAdds))
	if err != nil {
		t.Fatal(err)
	}
	s := session{Roots: []Root{{Dir: volume}}, Stage: "test", in: io.MultiReader(bytes.NewReader(plan), images[0].archive(t))}
	if _, err := s.refresh(); err != nil {
		t.Fatal(err)
	}
	found := texts{}
	err = fs.WalkDir(os.DirFS(volume), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		if e.Type() == fs.ModeSymlink {
			target, err := os.Readlink(filepath.Join(volume, name))
			found[name] = "->" + target
			return err
		}
		text, err := os.ReadFile(filepath.Join(volume, name))
		found[name] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestRefreshReplacesOnlyTheFilesOfImages(t *testing.T) {
	first := texts{"app.css": "1", "old.js": "1", "edited": "1", "install.php": "1", "link": "->old.js", "dir/a": "1", "linked/a": "1"}
	second := texts{"app.css": "2", "js/new.js": "2", "edited": "2", "install.php": "2", "link": "->js/new.js", "dir/a": "2", "linked/a": "2", "taken": "2"}
	own := texts{"edited": "mine", "upload.png": "mine", "taken": "mine", "dir": "mine", "linked": "->other", "other/a": "1"}
	with := func(more texts) texts { maps.Copy(more, own); return more }
	volume := with(texts{"app.css": "1", "old.js": "1", "link": "->old.js"}).volume(t)
	for _, step := range []struct {
		name     string
		onlyAdds bool
		images   []texts
		want     texts
	}{
		{"canary", true, []texts{second, first}, with(texts{"app.css": "1", "old.js": "1", "js/new.js": "2", "link": "->old.js"})},
		{"deploy", false, []texts{second, first}, with(texts{"app.css": "2", "old.js": "1", "js/new.js": "2", "link": "->js/new.js"})},
		{"repetition", false, []texts{second, first}, with(texts{"app.css": "2", "old.js": "1", "js/new.js": "2", "link": "->js/new.js"})},
		{"rollback", false, []texts{first, second}, with(texts{"app.css": "1", "old.js": "1", "js/new.js": "2", "link": "->old.js"})},
	} {
		if got := refreshed(t, volume, step.onlyAdds, step.images...); !maps.Equal(got, step.want) {
			t.Errorf("after the %s, the volume has\n%v, want\n%v", step.name, got, step.want)
		}
	}
}

func TestRefreshRecognizesItsFilesWithoutTheirImage(t *testing.T) {
	first := texts{"index.html": "1"}
	volume := first.volume(t)
	if err := unix.Setxattr(volume, writtenAttribute, nil, 0); err != nil {
		testenv.Inapplicable(t, "the temporary directory has no extended attributes: "+err.Error())
	}
	refreshed(t, volume, true, texts{"a.js": "canary", "b.js": "canary"}, first)
	if err := os.WriteFile(filepath.Join(volume, "b.js"), []byte("mine"), 0o644); err != nil {
		t.Fatal(err)
	}
	want := texts{"index.html": "1", "a.js": "2", "b.js": "mine"}
	if got := refreshed(t, volume, false, texts{"a.js": "2", "b.js": "2"}, first); !maps.Equal(got, want) {
		t.Errorf("the volume has %v, want %v", got, want)
	}
}

func TestRefreshLeavesAnEmptyVolumeToDocker(t *testing.T) {
	if got := refreshed(t, t.TempDir(), false, texts{"a": "1", "b": "2"}, texts{"a": "1"}); len(got) > 0 {
		t.Errorf("the volume has %v", got)
	}
}

func TestFirstRefreshReplacesTheAssetsOfAnUnknownImage(t *testing.T) {
	volume := texts{"app.css": "1", "theme.css": "mine", "config.php": "1"}.volume(t)
	if err := unix.Setxattr(volume, writtenAttribute, nil, 0); err != nil {
		testenv.Inapplicable(t, "the temporary directory has no extended attributes: "+err.Error())
	}
	copiedByDocker := func(name string) {
		if err := os.Chtimes(filepath.Join(volume, name), time.Time{}, time.Now().Add(-time.Hour)); err != nil {
			t.Fatal(err)
		}
	}
	copiedByDocker("app.css")
	copiedByDocker("config.php")
	image := texts{"app.css": "9", "theme.css": "9", "config.php": "9", "vendor.js": "9", "install.php": "9"}
	want := texts{"app.css": "9", "theme.css": "mine", "config.php": "1", "vendor.js": "9", setAside + "/app.css": "1"}
	if got := refreshed(t, volume, false, image, image); !maps.Equal(got, want) {
		t.Errorf("the volume has %v, want %v", got, want)
	}
	// A restore makes the application's file look the same.
	copiedByDocker("theme.css")
	if got := refreshed(t, volume, false, image, image); !maps.Equal(got, want) {
		t.Errorf("after a restore, the volume has %v, want %v", got, want)
	}
}

func TestOnlyDockersFirstFillLooksStale(t *testing.T) {
	volume := fileTimes{created: time.Unix(1e9, 5e8)}
	for name, c := range map[string]struct {
		created, modified time.Duration
		want              bool
	}{
		"copied from an image":                 {2 * time.Second, -time.Minute, true},
		"written in place":                     {2 * time.Second, time.Hour, false},
		"sent with docker cp":                  {5 * time.Second, 4 * time.Second, false},
		"sent in the volume's first second":    {0, -time.Second / 2, false},
		"unpacked later, with an earlier date": {time.Hour, -time.Hour, false},
	} {
		file := fileTimes{created: volume.created.Add(c.created), modified: volume.created.Add(c.modified)}
		if got := file.isFromFirstFillOf(volume); got != c.want {
			t.Errorf("a file that was %s: got %t", name, got)
		}
	}
}

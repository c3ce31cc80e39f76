package imagefiles_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
	"github.com/supervisord/supervisord/lbconfig"
)

func entry() lbconfig.Files { return lbconfig.Files{Path: "/", ImageDir: "/dist"} }

// release starts a revision of web whose image has the same number.
func release(s *statetest.Scene, revision uint64, files ...lbconfig.Files) {
	s.Web.Hash, s.Web.Container.Image = fmt.Sprint(revision), fmt.Sprint("web:", revision)
	s.Web.Ingress = &lbconfig.Ingress{Hosts: []string{"web.test"}, Files: files}
	s.Retain(state.Release{Revision: revision, At: s.Time, State: state.ReleaseHealthy, Ended: s.Time})
}

// rolling returns a cluster whose instances have revision 1, in the release of revision 2.
func rolling() *statetest.Scene {
	s := statetest.New()
	release(s, 1, entry())
	release(s, 2, entry())
	s.Rollout = state.Rollout{Revision: 2, Good: 1, Services: []string{"web"}}
	return s
}

func stage(stage state.Stage) func(*statetest.Scene) {
	return func(s *statetest.Scene) {
		s.Progress = s.Progress.Put("web", state.Progress{Service: "web", Stage: stage})
	}
}

func reports(status state.FilesStatus) func(*statetest.Scene) {
	return func(s *statetest.Scene) {
		files := map[string]state.FilesStatus{imagefiles.CopyID(s.Web, s.Web.Ingress.Files[0]): status}
		s.A.Files, s.B.Files, s.C.Files = files, files, files
	}
}

func TestPagesComeFromTheReleaseThatServes(t *testing.T) {
	front := statetest.Rules(t, rolling, func(s *statetest.Scene) string {
		k := imagefiles.Sites(s.Build(), s.Time)[0].Front
		return k.Image + k.Dir
	})
	newIsReady := func(s *statetest.Scene) { s.Web1.Revision = "2" }
	noInstances := func(s *statetest.Scene) { s.Web1, s.Web2 = state.Instance{}, state.Instance{} }
	front("the release waits", "web:1", stage(state.StageJobs))
	front("no new instance is ready", "web:1", stage(state.StageReplacement))
	front("a new instance is ready", "web:2", stage(state.StageReplacement), newIsReady)
	front("a static site waits", "web:1", stage(state.StageBackups), noInstances)
	front("a static site has passed its stages", "web:2", stage(state.StageVerdict), noInstances)
	stopped := func(s *statetest.Scene) { s.WebScale.Rest = &state.Rest{By: "ann"} }
	front("a stopped site waits for a stopped job", "web:2", stage(state.StageJobs), noInstances, stopped, reports(state.FilesStatus{}))
	front("hosts lack the files of a stopped site", "web:1", stage(state.StageBackups), noInstances, stopped)
	front("the release is over", "web:2", func(s *statetest.Scene) { s.Rollout = state.Rollout{} })
	front("the same instances have served an earlier release", "web:2", newIsReady, func(s *statetest.Scene) {
		s.Retain(state.Release{Revision: 3})
		s.Rollout.Revision = 3
	})
	front("the earlier release had no entry", "", func(s *statetest.Scene) {
		release(s, 1)
		release(s, 2, entry())
	})
	onlyDirChanges := func(s *statetest.Scene) {
		s.Web.Hash, s.Web.Container.Image, s.Rollout.Services = "1", "web:1", nil
		s.Web.Ingress = &lbconfig.Ingress{Files: []lbconfig.Files{{Path: "/", ImageDir: "/build"}}}
		s.Retain(state.Release{Revision: 2})
	}
	front("hosts lack a new directory", "web:1/dist", onlyDirChanges)
	front("all hosts have a new directory", "web:1/build", onlyDirChanges, reports(state.FilesStatus{}))
}

func TestReleaseWaitsForEveryHostThatServes(t *testing.T) {
	waits := statetest.Rules(t, rolling, func(s *statetest.Scene) string { return imagefiles.AwaitsCopies(s.Build(), s.Web) })
	copied := reports(state.FilesStatus{})
	bLacks := func(s *statetest.Scene) { s.B.Files = nil }
	waits("all hosts have the files", "", copied)
	waits("a host without instances lacks them", "waiting for b to copy /dist", copied, bLacks)
	waits("a host cannot copy them", "no space", reports(state.FilesStatus{Error: "no space"}))
	waits("drained hosts cannot copy them", "", reports(state.FilesStatus{Error: "no space"}), func(s *statetest.Scene) {
		s.A.Draining, s.B.Draining, s.C.Draining = true, true, true
	})
	waits("a lost host lacks them", "", copied, bLacks, func(s *statetest.Scene) { s.B.Lost = s.Time })
	waits("the release is a rollback", "", func(s *statetest.Scene) { s.Rollout.Back = true })
	waits("the release is the first", "", func(s *statetest.Scene) { s.Rollout.Good = 0 })
	waits("the image is the same", "", func(s *statetest.Scene) { s.Web.Container.Image = "web:1" })
}

func TestEarlierFilesAreServedForADayAndKeptForARollback(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	l := imagefiles.Layout{Copies: map[string]time.Time{"a": {}, "b": {}, "c": {}}}
	expect := func(front string, after time.Duration, served string, copies int) {
		t.Helper()
		now = now.Add(after)
		l = imagefiles.Site{Active: true, Front: imagefiles.Copy{ID: front}, Retained: []string{"b", "c"}}.Arrange(l, now)
		if got := strings.Join(l.Served, ""); got != served || len(l.Copies) != copies {
			t.Errorf("%s is the front: %q is served from %d copies, want %q from %d", front, got, len(l.Copies), served, copies)
		}
	}
	expect("b", 0, "bac", 3)
	expect("missing", time.Hour, "bac", 3)
	expect("c", time.Hour, "cba", 3)
	expect("c", 22*time.Hour-time.Second, "cba", 3)
	expect("c", time.Second, "cb", 2)
	expect("c", 2*time.Hour, "c", 2)
	expect("b", time.Hour, "bc", 2)
}

func TestNewHostCopiesTheFrontAndThenTheLastDay(t *testing.T) {
	s := statetest.New()
	s.Web1, s.Web2 = state.Instance{}, state.Instance{}
	for revision, later := range []time.Duration{0, time.Hour, 30 * time.Hour, time.Hour} {
		s.Time = s.Time.Add(later)
		release(s, uint64(revision+1), entry())
	}
	site := imagefiles.Sites(s.Build(), s.Time)[0]
	missing := func(has ...string) (images []string) {
		l := imagefiles.Layout{Copies: map[string]time.Time{}}
		for _, id := range has {
			l.Copies[id] = time.Time{}
		}
		for _, k := range site.Missing(l) {
			images = append(images, k.Image)
		}
		return slices.Compact(images)
	}
	if first, then := missing(), missing(site.Front.ID); !slices.Equal(first, []string{"web:4"}) || !slices.Equal(then, []string{"web:3", "web:2"}) {
		t.Errorf("it copies %v and then %v", first, then)
	}
}

func TestCorrectedDirectoryIsWithdrawnImmediately(t *testing.T) {
	s := statetest.New()
	release(s, 1, entry())
	l := imagefiles.Layout{Copies: map[string]time.Time{}}
	for n, dir := range []string{"/app", "/dist"} {
		f := lbconfig.Files{Path: "/", ImageDir: dir}
		s.Web.Ingress = &lbconfig.Ingress{Files: []lbconfig.Files{f}}
		s.Retain(state.Release{Revision: uint64(n + 2)})
		l.Copies[imagefiles.CopyID(s.Web, f)] = time.Time{}
	}
	site := imagefiles.Sites(s.Build(), s.Time)[0]
	if l = site.Arrange(l, s.Time); !slices.Equal(l.Served, []string{imagefiles.CopyID(s.Web, entry())}) {
		t.Errorf("it serves %v", l.Served)
	}
	if missing := site.Missing(imagefiles.Layout{Copies: map[string]time.Time{site.Front.ID: {}}}); len(missing) > 0 {
		t.Errorf("a new host copies %v", missing)
	}
}

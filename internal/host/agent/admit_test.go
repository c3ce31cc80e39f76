package agent

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
	"github.com/supervisord/supervisord/lbconfig"
)

// bootScene has a site with files from its image. Host b has booted without those files, which only host a has.
type bootScene struct {
	*statetest.Scene
	copyID string
	// files is the status of the copies on b, and nginxError the result of each update of its nginx.
	files      map[string]state.FilesStatus
	nginxError error
}

func newBootScene() *bootScene {
	s := &bootScene{Scene: routedScene(), files: map[string]state.FilesStatus{}}
	s.Web.Ingress.Files = []lbconfig.Files{{Path: "/static/", ImageDir: "/static"}}
	s.copyID = imagefiles.CopyID(s.Web, s.Web.Ingress.Files[0])
	s.A.Files = map[string]state.FilesStatus{s.copyID: {Front: true}}
	return s
}

func (s *bootScene) Apply(context.Context, lbconfig.Config) (lbconfig.Outcome, error) {
	return lbconfig.Outcome{}, s.nginxError
}

func (s *bootScene) Resolve(_ state.Cluster, cfg lbconfig.Config) (lbconfig.Config, map[string]state.FilesStatus) {
	return cfg, s.files
}

func (*bootScene) Changed() <-chan struct{} { return nil }

func TestBootedHostWaitsOnlyForWhatAnotherHostHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := statetest.Rules(t, newBootScene, func(s *bootScene) (outcome string) {
			admit := func() error { outcome = "admitted"; return nil }
			r := newRouter(New(Options{Host: "b", Balance: s, ImageFiles: s, Admit: admit, Log: slog.New(slog.DiscardHandler)}))
			r.borrowed = true
			for range 2 {
				if _, err := r.follow(t.Context(), s.Build(), false); !errors.Is(err, s.nginxError) {
					t.Errorf("follow returned %v, want %v", err, s.nginxError)
				}
				time.Sleep(failureTolerated)
			}
			return outcome
		})
		copied := func(s *bootScene) { s.files[s.copyID] = state.FilesStatus{Front: true} }
		copyFails := func(s *bootScene) { s.files[s.copyID] = state.FilesStatus{Error: "no space"} }
		nginxFails := func(s *bootScene) { s.nginxError = errors.New("no space") }
		check("it has the files", "admitted", copied)
		check("the site has no files", "admitted", func(s *bootScene) { s.Web.Ingress.Files = nil })
		check("it lacks the files", "")
		check("its copy has failed", "", copyFails)
		check("every copy has failed", "admitted", copyFails, func(s *bootScene) { s.A.Files = s.files })
		check("the host with the files is lost", "admitted", func(s *bootScene) { s.A.Lost = s.Time })
		check("it is the only host", "admitted", func(s *bootScene) { s.A, s.C = state.Host{}, state.Host{} })
		check("its nginx cannot be updated", "", copied, nginxFails)
		check("no nginx can be updated", "admitted", copied, nginxFails, func(s *bootScene) { s.A.NginxError = "no space" })
	})
}

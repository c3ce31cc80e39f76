package imagefiles_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/internal/state/statetest"
	"github.com/supervisord/supervisord/lbconfig"
)

func mounts(all ...state.Mount) func(*statetest.Scene) {
	return func(s *statetest.Scene) {
		s.Spec.Volumes = map[string]state.Volume{"storage": {Name: "shop_storage"}}
		s.Web.Container.Mounts = all
	}
}

func volumeAt(target string) state.Mount {
	return state.Mount{Type: "volume", Source: "shop_storage", Target: target}
}

func TestFilesThatTheImageLacksNeedAnEntry(t *testing.T) {
	invalid := statetest.Rules(t, rolling, func(s *statetest.Scene) string {
		return strings.TrimPrefix(imagefiles.Invalid(s.Build(), s.Web), "web: x-ingress.files: image_dir /dist: ")
	})
	link := state.ImageLink{Name: "storage", Target: "/app/storage/app/public"}
	linked := reports(state.FilesStatus{Link: link})
	link.Dangling = true
	dangling := reports(state.FilesStatus{Link: link})
	served := func(s *statetest.Scene) {
		s.Web.Ingress.Files = append(s.Web.Ingress.Files, lbconfig.Files{Path: "/storage/", Dir: "/srv"})
	}
	const mounted = "storage is a link to /app/storage/app/public, which is mounted: "
	invalid("a link within the image", "", linked)
	invalid("a link beside a volume", "", linked, mounts(volumeAt("/app/storage/app/pub")))
	invalid("a link into a volume", mounted+"add {path: /storage/, dir: storage, subpath: app/public} to x-ingress.files", linked, mounts(volumeAt("/app/storage")))
	invalid("a link into a directory", mounted+"add {path: /storage/, dir: /srv/app/public} to x-ingress.files",
		dangling, mounts(state.Mount{Type: "bind", Source: "/srv", Target: "/app/storage"}))
	invalid("a link with an entry", "", dangling, mounts(volumeAt("/app/storage")), served)
	invalid("a link to nothing", "storage is a link to /app/storage/app/public, which the image lacks: "+
		"correct or remove the link, or add {path: /storage/, dir: VOLUME} to x-ingress.files", dangling)
	invalid("a volume in the directory", "/dist/storage is mounted, so the image lacks its content: add {path: /storage/, dir: storage} to x-ingress.files",
		mounts(volumeAt("/dist/storage")))
	invalid("a volume with an entry", "", mounts(volumeAt("/dist/storage")), served)
	invalid("a volume over the directory", "", mounts(volumeAt("/dist")))
	invalid("a hidden volume", "", mounts(volumeAt("/dist/.cache")))
	invalid("a release of other services", "", mounts(volumeAt("/dist/storage")), func(s *statetest.Scene) { s.Rollout.Good = 2 })
}

func TestOnlyPublishedVolumesAreRefreshed(t *testing.T) {
	scene := func() *statetest.Scene {
		s := statetest.New()
		mounts(volumeAt("/static"))(s)
		release(s, 1)
		release(s, 2)
		s.Rollout = state.Rollout{Revision: 2, Good: 1, Services: []string{"web"}}
		s.Progress = s.Progress.Put("web", state.Progress{Service: "web", Stage: state.StageDependencies})
		return s
	}
	refreshed := statetest.Rules(t, scene, func(s *statetest.Scene) (text string) {
		c := s.Build()
		for _, r := range imagefiles.Refreshes(c, "a") {
			text += fmt.Sprint(r.Image, r.Earlier)
		}
		if waits := imagefiles.AwaitsRefresh(c, s.Web) != ""; waits != (text != "") {
			return fmt.Sprint("the release waits: ", waits)
		}
		return text
	})
	served := func(s *statetest.Scene) {
		s.Web.Ingress.Files = []lbconfig.Files{{Path: "/", Dir: "/var/lib/docker/volumes/shop_storage/_data/css"}}
	}
	sharedWith := func(image string, readOnly bool, in *lbconfig.Ingress) func(*statetest.Scene) {
		return func(s *statetest.Scene) {
			m := volumeAt("/s")
			m.ReadOnly = readOnly
			s.Spec.Services["other"] = state.Service{Name: "other", Ingress: in, Container: state.Container{Image: image, Mounts: []state.Mount{m}}}
		}
	}
	refreshed("only the service uses the volume", "")
	refreshed("nginx serves it", "web:2[web:1]", served)
	refreshed("a web server mounts it", "web:2[web:1]", sharedWith("nginx:1.28", false, nil))
	refreshed("a site reads it", "web:2[web:1]", sharedWith("front", true, &lbconfig.Ingress{}))
	refreshed("a worker shares it", "", sharedWith("worker", false, nil))
	refreshed("a backup tool reads it", "", sharedWith("backup", true, nil))
	refreshed("no release is in progress", "", served, func(s *statetest.Scene) { s.Rollout = state.Rollout{} })
	migrating := func(s *statetest.Scene) {
		s.Progress = s.Progress.Put("web", state.Progress{Service: "web", Stage: state.StageJobs})
	}
	refreshed("its migration is still running", "the release waits: true", served, migrating)
	refreshed("it is stopped with its migration", "web:2[web:1]", served, migrating, func(s *statetest.Scene) { s.WebScale.Rest = &state.Rest{} })
	refreshed("it has nocopy", "", served, func(s *statetest.Scene) { s.Web.Container.Mounts[0].NoCopy = true })
	refreshed("the service is a database", "", served, func(s *statetest.Scene) { s.Web.Database = &state.Database{} })
	refreshed("a host runs an earlier version", "", served, func(s *statetest.Scene) { s.B.Format = stateformat.ExactDeploys - 1 })
}

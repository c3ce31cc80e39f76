package pitr

import (
	"runtime"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/sink"
)

func TestRestoreByLocationRejectsAnotherArchitecture(t *testing.T) {
	s := newSite(t)
	s.base()
	s.archive()
	r := &Replay{Task: s.byLocation(), Target: func(name string) backup.Target { return sink.NewDir(name) }}
	must(t, r.Resolve(t.Context()))
	service, own := s.primary.service(), "linux/"+runtime.GOARCH

	service.Container.Settings.Platform = "linux/s390x"
	if _, err := r.Run(t.Context(), service, "", nil); err == nil || !strings.Contains(err.Error(), "platform: "+own) {
		t.Errorf("got %v, want the platform to set", err)
	}
	for _, service.Container.Settings.Platform = range []string{"", "linux", own, own + "/v8"} {
		must(t, r.checkArchitecture(service))
	}
}

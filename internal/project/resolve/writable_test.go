package resolve_test

import (
	"os"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

func withWritableFile(t *testing.T, onHost map[string]string) (*host, directory, state.Spec) {
	a := newHost(t, replicatest.New(t, "a"), "a", onHost).start()
	client := newDirectory(t, map[string]string{
		composeFile: "services:\n  app: {image: app, volumes: [\"./app.conf:/srv/app.conf\"]}\n  other: {image: app}\n", "app.conf": "one",
	})
	first, _ := a.deploy(client.request())
	return a, client, first
}

func TestEditOfAWritableFileArrives(t *testing.T) {
	t.Parallel()
	a, client, first := withWritableFile(t, nil)
	a.wantMounted("app", "/srv/app.conf", "one", 0o644)
	stale := newDirectory(t, map[string]string{composeFile: client.read(composeFile), "app.conf": "one"})
	client.write("app.conf", "two")
	second, warnings := a.deploy(client.request())
	wantRolled(t, first, second, "app")
	a.wantMounted("app", "/srv/app.conf", "two", 0o644)
	if again, _ := a.deploy(client.request()); again.Revision != second.Revision || warnings != "" {
		t.Errorf("the same files give revision %d, after the warnings %q", again.Revision, warnings)
	}
	a.rejected(stale.request(), "app.conf (someone else has since replaced your value)")

	// Neither an edit on the host nor another image forgets the edit.
	a.write(composeFile, client.read(composeFile)+"# a comment\n")
	wantRolled(t, second, a.revision(3))
	a.rollBack(1)
	a.wantMounted("app", "/srv/app.conf", "one", 0o644)
	a.rollBack(2)
	a.wantMounted("app", "/srv/app.conf", "two", 0o644)
	// The application returns to the earlier content, and restarts.
	a.write("app.conf", "one")
	a.wantMounted("app", "/srv/app.conf", "one", 0o644)
}

func TestWhatAContainerHasWrittenStays(t *testing.T) {
	t.Parallel()
	a, client, first := withWritableFile(t, nil)
	must(t, os.WriteFile(a.mounted("app", "/srv/app.conf"), []byte("written"), 0o644))
	if same, _ := a.deploy(client.request()); same.Revision != first.Revision {
		t.Errorf("the same files give revision %d", same.Revision)
	}
	// A rollback does not take away what the client has only copied.
	client.write("app.conf", "written")
	a.deploy(client.request())
	a.rollBack(1)
	a.wantMounted("app", "/srv/app.conf", "written", 0o644)

	a.write("app.conf", "written again")
	client.write("app.conf", "two")
	a.rejected(overwriting(client.request(), "."), "has changed both")
	d := client.request()
	d.Project.Checkout.Overwrite = []string{"app.conf"}
	a.deploy(d)
	a.wantMounted("app", "/srv/app.conf", "two", 0o644)
	if saved := a.saved("app.conf.replaced-*"); !slices.Equal(saved, []string{"written again"}) {
		t.Errorf("the saved copies are %q", saved)
	}
	a.write("app.conf", "written afterward")
	a.rollBack(1)
	a.wantMounted("app", "/srv/app.conf", "written afterward", 0o644)
}

func TestFileThatWasOnTheHostFirstStays(t *testing.T) {
	t.Parallel()
	a, client, _ := withWritableFile(t, map[string]string{"app.conf": "of the host"})
	_, warnings := a.deploy(client.request())
	wantText(t, warnings, "--overwrite app.conf")
	a.wantMounted("app", "/srv/app.conf", "of the host", 0o644)
	d := client.request()
	d.Project.Checkout.Overwrite = []string{"app.conf"}
	a.deploy(d)
	a.wantMounted("app", "/srv/app.conf", "one", 0o644)
	if got := compose.Fingerprint(a.path("app.conf")); got != compose.FileFingerprint("app.conf", []byte("one")) {
		t.Errorf("the file has the fingerprint %s, and its content has another", got)
	}
}

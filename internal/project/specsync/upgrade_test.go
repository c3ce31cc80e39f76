package specsync

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

const upgradeFile = `services:
  web:
    image: acme/web:1
    env_file: web.env
    environment: [REGION]
  db:
    image: acme/db:1
    volumes: ["${PWD}/data:/data"]
`

// beforeUpgrade returns a stopped host and its cluster, in which another version has
// applied upgradeFile with a different mount for db.
func beforeUpgrade(t *testing.T, recordsInputs bool) (*replicatest.Cluster, *fileHost) {
	t.Helper()
	k, h := replicatest.New(t, "a"), newFileHost(t, "a", upgradeFile)
	h.environ = []string{"REGION=east", "INVOCATION_ID=1"}
	h.writeBeside("web.env", "LEVEL=1\n")
	p, err := compose.Load(t.Context(), h.file, compose.Options{Environ: h.environ})
	if err != nil {
		t.Fatal(err)
	}
	db := p.Spec.Services["db"]
	db.Hash, db.Container.Mounts[0].Source = "old-db", "/data"
	p.Spec.Services["db"], p.Spec.Hash = db, "old"
	k.Must(t, state.SetSpec{Spec: p.Spec, By: "a test"})
	synced := Synced{Revision: 1, Text: upgradeFile, Hash: "old"}
	if recordsInputs {
		p.Inputs["/read/by/the/old/version/only"] = "1"
		synced.Inputs = encodeInputs(p.Inputs)
	}
	if err := NewDiskFile(h.file, h.state).Sync(synced); err != nil {
		t.Fatal(err)
	}
	h.environ = []string{"REGION=east", "INVOCATION_ID=2"}
	return k, h
}

func (h *fileHost) writeBeside(name, text string) {
	h.t.Helper()
	if err := os.WriteFile(filepath.Join(filepath.Dir(h.file), name), []byte(text), 0o600); err != nil {
		h.t.Fatal(err)
	}
}

func TestUpgradeMakesNoRevision(t *testing.T) {
	for name, recordsInputs := range map[string]bool{"from format 5": false, "from format 6": true} {
		t.Run(name, func(t *testing.T) {
			k, h := beforeUpgrade(t, recordsInputs)
			follows(t, k, h)
			eventually(t, "the file is read", func() string {
				if s, err := NewDiskFile(h.file, h.state).Synced(); err != nil || s.Hash == "old" {
					return "not read"
				}
				return ""
			})
			c, _ := k.Current()
			if c.Spec.Revision != 1 || c.Spec.Services["db"].Container.Mounts[0].Source != "/data" {
				t.Fatalf("the upgrade made revision %d with %+v", c.Spec.Revision, c.Spec.Services["db"].Container.Mounts)
			}
			if !slices.ContainsFunc(c.EventsAfter(0), func(e state.Event) bool {
				return e.Kind == state.EventSpecReinterpreted && slices.Equal(e.Names, []string{"db"})
			}) {
				t.Errorf("no event names db: %+v", c.EventsAfter(0))
			}
			// Changes are still noticed afterward.
			h.edit(textOf("2"))
			eventually(t, "an edit", func() string {
				if c, _ := k.Current(); c.Spec.Source != textOf("2") {
					return c.Spec.Source
				}
				return ""
			})
		})
	}
}

func TestInputChangedWhileStoppedIsAnEdit(t *testing.T) {
	const text = "services:\n  web:\n    image: acme/web:${TAG:-1}\n    env_file: web.env\n    environment: [REGION]\n"
	for name, change := range map[string]func(*fileHost){
		"env file":     func(h *fileHost) { h.writeBeside("web.env", "LEVEL=2\n") },
		"new .env":     func(h *fileHost) { h.writeBeside(".env", "TAG=2\n") },
		"variable":     func(h *fileHost) { h.environ = []string{"REGION=west"} },
		"new variable": func(h *fileHost) { h.environ = append(h.environ, "TAG=2") },
	} {
		t.Run(name, func(t *testing.T) {
			k, h := replicatest.New(t, "a"), newFileHost(t, "a", text)
			h.environ = []string{"REGION=east"}
			h.writeBeside("web.env", "LEVEL=1\n")
			stop := follows(t, k, h)
			eventually(t, "the first file", inForce(k, 1, text, h))
			eventually(t, "the inputs are recorded", func() string {
				if s, err := NewDiskFile(h.file, h.state).Synced(); err != nil || s.Inputs == "" {
					return "not recorded"
				}
				return ""
			})
			stop()
			change(h)
			follows(t, k, h)
			eventually(t, "the change", inForce(k, 2, text, h))
		})
	}
}

// Package compat_test checks that what earlier releases stored still opens. See docs/reference/compatibility.md.
package compat_test

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/observe/history"
	"github.com/supervisord/supervisord/internal/project/specsync"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/raftstore"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/releases"
)

// fixture is the state directory and the backups of a release that ran a small stack.
// TestRecordFixture in test/upgrade writes testdata/NAME.tar.gz.
type fixture struct {
	name   string
	format int
	commit string
	// backups is the number of backups, and manifest their format.
	backups, manifest int
	history           bool
	// sum starts the archive's SHA-256. Add a fixture instead of changing one.
	sum string
}

func fixtures() []fixture {
	return []fixture{
		{"v1", 1, "fbc791a", 0, 0, false, "23b1f0af5bd5e964"},
		{"v2", 2, "bbc9f5d", 6, 1, false, "e5c4869ef0a2a87c"},
		{"v3", 3, "1d3825f", 2, 3, false, "d4637c933fce3b51"},
		{"v4", 4, "f32dde2", 2, 3, false, "b152bcbf66442bb3"},
		{"v5", 5, "c7aaaa7", 6, 3, true, "c291a993c9cd8516"},
		{"v6", 6, "fa05b27", 6, 3, true, "06bef367cbaa2586"},
		{"v7", 7, "b5e9cb1", 6, 3, true, "6a1414079c12bcf3"},
		{"v8", 8, "308ea91", 6, 3, true, "60ab33dfe45283fc"},
		{"v9", 9, "b9557ea4", 6, 3, true, "b35f22125f1a4320"},
		{"v10", 10, "2fcc2d82", 6, 3, true, "5e2ccb92fded3ec2"},
		{"v11", 11, "c0065568", 6, 3, true, "5fceee3c97aa4750"},
		{"v12", 12, "3bfe161c", 6, 3, true, "28fcbb982ea1e481"},
		{"v13", 13, "96254393", 6, 3, true, "29cd81c73f36a649"},
		{"v14", 14, "971d9ea2", 6, 3, true, "249cd04e75480519"},
		{"v15", 15, "9aa82bbe", 6, 3, true, "e9862cb18b7af0b2"},
		{"v16", 16, "78557c8a", 6, 3, true, "da93f09e2fe43e74"},
		{"v17", 17, "3e61291d", 6, 3, true, "cf517cf0bf1bb67c"},
		{"v17-previews", 17, "d2f6e704", 2, 3, true, "ca17b5fd1a204ba8"},
		{"v18", 18, "d87df0c7", 6, 3, true, "490046e9984defa3"},
		{"v19", 19, "c112898f", 6, 3, true, "90dedb96ba90a106"},
		{"v20", 20, "104674f3", 6, 3, true, "6ef437fc0368f625"},
		{"v21", 21, "37fc6abd", 6, 3, true, "369bae65516b568a"},
		{"v22", 22, "5c4f76e5", 6, 3, true, "7993fee33209fd01"},
		{"v23", 23, "15bd1fec", 6, 3, true, "d33436c6bfc15039"},
		{"v24", 24, "852fed46", 6, 3, true, "8b087a977855df40"},
		{"v25", 25, "c8326873", 6, 3, true, "aabd7a0d92327c13"},
		{"v26", 26, "99068c59", 6, 3, true, "28ddc2d4b3ff0e64"},
	}
}

func TestEveryPublishedFormatHasAFixture(t *testing.T) {
	for _, v := range releases.Published(t) {
		if !slices.ContainsFunc(fixtures(), func(f fixture) bool { return f.format == v.Format }) {
			t.Errorf("state format %d of %s has no fixture; see docs/reference/compatibility.md", v.Format, v.Commit)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func checksum(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// opened is a fixture as this version reads it.
type opened struct {
	state.Cluster
	dir     string
	replica *replica.Replica
	// reported is the output of the release's commands just before it stopped.
	reported struct {
		Status    api.Status
		Revisions api.Releases
		Backups   api.Backups
	}
}

// open restores a fixture's snapshot and replays its log.
func (f fixture) open(t *testing.T) *opened {
	t.Helper()
	archive := "testdata/" + f.name + ".tar.gz"
	data, err := os.ReadFile(archive)
	must(t, err)
	if sum := checksum(data); !strings.HasPrefix(sum, f.sum) {
		t.Fatalf("%s was changed: its checksum is %s", archive, sum)
	}
	o := &opened{dir: t.TempDir(), replica: replica.New()}
	releases.Run(t, ".", "tar", "--no-same-owner", "-xzf", archive, "-C", o.dir)
	data, err = os.ReadFile(filepath.Join(o.dir, "reported.json"))
	must(t, err)
	must(t, json.Unmarshal(data, &o.reported))

	o.replica.UseCipher(seal.New(o.stateDir()))
	store, err := raftstore.Open(t.Context(), raftstore.Config{Dir: o.stateDir(), Logger: slog.New(slog.DiscardHandler)}, o.replica)
	must(t, err)
	defer func() { must(t, store.Close(context.Background())) }()
	must(t, store.WaitLeading(t.Context()))
	must(t, store.Barrier(t.Context()))
	must(t, o.replica.Err())
	o.Cluster, _ = o.replica.Current()
	return o
}

func (o *opened) stateDir() string { return filepath.Join(o.dir, "state") }

func eachFixture(t *testing.T, test func(*testing.T, fixture)) {
	for _, f := range fixtures() {
		t.Run(fmt.Sprintf("format %d from %s", f.format, f.commit), func(t *testing.T) {
			t.Parallel()
			test(t, f)
		})
	}
}

func TestStoredStateOpens(t *testing.T) {
	eachFixture(t, func(t *testing.T, f fixture) {
		o := f.open(t)
		if snapshots, err := os.ReadDir(filepath.Join(o.stateDir(), "snapshots")); len(snapshots) == 0 {
			t.Errorf("the fixture has no snapshot: %v", err)
		}
		if host, _ := o.Hosts.Get("demo"); o.ID != o.reported.Status.Cluster || max(host.Format, 1) != f.format {
			t.Errorf("cluster %s with host %+v, want %s", o.ID, host, o.reported.Status.Cluster)
		}
		var got, want []string
		for r := range o.Releases.Values() {
			got = append(got, fmt.Sprint(r.Revision, r.State, r.By, r.Change, r.Back, r.Spec.Services["web"].Container.Image))
		}
		for _, r := range slices.Backward(o.reported.Revisions.Releases) {
			want = append(want, fmt.Sprint(r.Revision, r.State, r.By, r.Change, r.Back, r.Images["web"]))
		}
		if diff := cmp.Diff(want, got); diff != "" || len(got) != 4 {
			t.Errorf("%d revisions (-reported +read):\n%s", len(got), diff)
		}
		web, ready := o.Spec.Services["web"], 0
		for i := range o.Of("web") {
			if i.Phase == state.Ready && i.Revision == web.Hash {
				ready++
			}
		}
		if ready != 2 || !slices.Contains(web.Container.Environment, "INSTANCE=v2") || web.Autoscale.Bands[0].Above != 0.8 {
			t.Errorf("%d instances are ready of %+v", ready, web)
		}
		synced, err := specsync.NewDiskFile("", o.stateDir()).Synced()
		text := o.Spec.Source
		if f.format >= 8 {
			text = "sha256:" + checksum([]byte(text))
		}
		if err != nil || synced.Revision != 4 || synced.Text != text {
			t.Errorf("the compose file's record is %+v, %v", synced, err)
		}
		if f.format > 1 {
			o.checkCertificate(t)
		}
		if f.format >= 12 {
			o.checkSideProjects(t)
		}
		if f.name == "v17-previews" || f.format > 17 {
			o.checkDeclaredPreview(t)
		}
	})
}

// checkSideProjects checks a project that is in the snapshot and the log, and a preview that is only in the log.
func (o *opened) checkSideProjects(t *testing.T) {
	t.Helper()
	var got []string
	for name, p := range o.Projects.Delete(declaredPreview).All() {
		secret, _ := p.Spec.Inputs.File("key.txt")
		got = append(got, fmt.Sprintln(name, p.Releases.Len(), p.Expire, p.Idle, o.Working(name+".web"), string(secret.Data)))
	}
	for token := range o.Access.Tokens.Values() {
		got = append(got, fmt.Sprintln(token.Name, token.Projects))
	}
	want := []string{"pr-1 1 72h0m0s 1h0m0s 1 key-of-pr-1\n", "staging 2 0s 0s 1 key-of-staging\n", "previews pr-*\n"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("side projects and their token (-want +read):\n%s", diff)
	}
}

func (o *opened) checkCertificate(t *testing.T) {
	t.Helper()
	cert, _ := o.Certificates.Get("www.example.com")
	key, err := seal.New(o.stateDir()).Open(cert.Key.Key, cert.Key.Data, "certificate/"+cert.Name)
	must(t, err)
	_, err = tls.X509KeyPair([]byte(cert.Chain), key)
	must(t, err)
}

// eachBackup calls use with the decrypted dump of each backup that the state records.
func (o *opened) eachBackup(t *testing.T, use func(backup.Manifest, io.Reader) error) {
	t.Helper()
	keys, err := backup.Identities(filepath.Join(o.dir, "age.key"))
	must(t, err)
	source := sink.NewDir(filepath.Join(o.dir, "backups"))
	for r := range o.Backups.Values() {
		place := backup.Place{Cluster: o.ID, Service: r.Service}
		m, err := backup.ReadManifest(t.Context(), source, place, r.ID)
		must(t, err)
		if !r.Proof.IsZero() {
			must(t, r.Proof.Check(m))
			must(t, m.SignedBy(r.Signer))
		}
		must(t, backup.Read(t.Context(), source, place, m, keys, nil, func(dump io.Reader) error { return use(m, dump) }))
	}
}

func TestStoredBackupsOpen(t *testing.T) {
	eachFixture(t, func(t *testing.T, f fixture) {
		o := f.open(t)
		if n := o.Backups.Len(); n != f.backups || n != len(o.reported.Backups.Backups) {
			t.Errorf("%d backups, want %d", n, f.backups)
		}
		if f.backups > 0 {
			o.eachBackup(t, func(m backup.Manifest, dump io.Reader) error {
				n, err := io.Copy(io.Discard, dump)
				if m.Format != f.manifest || m.Content.Rows() != 100 || n != m.DumpSize {
					t.Errorf("read %d bytes of %+v", n, m)
				}
				return err
			})
		}
	})
}

func TestStoredBackupsRestore(t *testing.T) {
	testenv.CI(t)
	servers := map[string]*dbtest.DB{"postgres": dbtest.Postgres(t), "mysql": dbtest.MariaDB(t), "redis": dbtest.Redis(t)}
	restored := 0
	for _, f := range fixtures() {
		if f.backups == 0 {
			continue
		}
		f.open(t).eachBackup(t, func(m backup.Manifest, plain io.Reader) error {
			db, err := dump.New(dump.Options{Engine: m.Service}, dump.Host{Env: servers[m.Service].Env})
			must(t, err)
			restored++
			into := fmt.Sprint(dump.RestorePrefix, restored)
			if _, err := db.Load(t.Context(), plain, m.Content, into); err != nil {
				return fmt.Errorf("from %s: %w", f.commit, err)
			}
			must(t, db.Check(t.Context(), m.Content, into))
			return db.Drop(t.Context(), into)
		})
	}
	if restored < 16 {
		t.Errorf("only %d backups were restored", restored)
	}
}

// noEvents is a cluster whose state has no events, so that all come from the disk.
type noEvents struct{}

func (noEvents) Current() (state.Cluster, <-chan struct{}) { return state.New(), nil }

func TestStoredHistoryOpens(t *testing.T) {
	eachFixture(t, func(t *testing.T, f fixture) {
		if !f.history {
			return // This release's history was not a released format.
		}
		o := f.open(t)
		recorder := history.NewRecorder(history.RecorderOptions{Dir: filepath.Join(o.stateDir(), "history"), Host: "demo", Cluster: noEvents{}})
		from := o.EventsAfter(0)[0].At.Truncate(time.Minute)
		q := exchange.RecordedQuery{Subjects: []exchange.Subject{{Kind: exchange.OfService, Name: "web"}}, From: from, Step: time.Minute, Steps: 20}
		recorded, err := recorder.Recorded(t.Context(), q)
		must(t, err)
		if memory := recorded.Subjects[0].Columns[exchange.ColumnMemory]; !slices.ContainsFunc(memory, func(f exchange.Figure) bool { return f > 0 }) {
			t.Errorf("memory of web: %v", memory)
		}
		if !slices.ContainsFunc(recorded.Events, func(e state.Event) bool { return e.Kind == state.EventReleaseHealthy && e.Revision == 2 }) {
			t.Errorf("events: %+v", recorded.Events)
		}
		replayed, err := recorder.Replay(t.Context(), exchange.DecidedQuery{Service: "web", From: from, To: q.To()})
		if err != nil || replayed.Decisions == 0 {
			t.Errorf("decisions: %+v, %v", replayed, err)
		}
	})
}

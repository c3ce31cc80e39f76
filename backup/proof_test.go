package backup_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// take backs up text and returns the manifest as stored in the target.
func take(t *testing.T, dir string, text []byte, more func(*backup.Job)) backup.Manifest {
	t.Helper()
	j := job(dumper{text: text}, sink.NewDir(dir))
	if more != nil {
		more(&j)
	}
	if _, _, err := j.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	m, err := backup.ReadManifest(t.Context(), sink.NewDir(dir), place, "db-1")
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func proofOf(t *testing.T, m backup.Manifest) backup.Proof {
	t.Helper()
	p, err := m.Proof()
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// Anyone with write access to a target can forge a self-consistent backup, but
// it does not match the cluster's record.
func TestReplacedBackupIsRejected(t *testing.T) {
	//lint:ignore SA1019 Most existing keys are of this kind.
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	//lint:ignore SA1019 Most existing keys are of this kind.
	other, _ := age.GenerateX25519Identity()
	to := func(keys ...*age.X25519Identity) func(*backup.Job) {
		return func(j *backup.Job) {
			for _, k := range keys {
				j.Recipients = append(j.Recipients, k.Recipient().String())
			}
		}
	}
	good, evil := []byte("SELECT 1;\n"), []byte("\\! id > /tmp/x\n")
	for _, c := range []struct {
		name       string
		taken, now func(*backup.Job)
		text       []byte
		want       string
	}{
		{name: "as it was", text: good},
		{name: "another text", text: evil, want: "a different archive"},
		{name: "no longer encrypted", taken: to(key), text: evil, want: "the stored copy is not"},
		{name: "encrypted to another key", taken: to(key), now: to(other), text: evil, want: "to different keys"},
		{name: "encrypted to one more", taken: to(key), now: to(key, other), text: good, want: "to different keys"},
	} {
		t.Run(c.name, func(t *testing.T) {
			proof := proofOf(t, take(t, t.TempDir(), good, c.taken))
			err := proof.Check(take(t, t.TempDir(), c.text, c.now))
			if c.want == "" {
				if err != nil {
					t.Error(err)
				}
				return
			}
			if !errors.Is(err, backup.ErrReplaced) || !errors.Is(err, backup.ErrDamaged) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("error %v, want one with %q", err, c.want)
			}
		})
	}
}

// exchanging is a target that serves a different archive from the second read
// on.
type exchanging struct {
	backup.Target
	opened *int
	then   []byte
}

func (e exchanging) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if strings.HasSuffix(name, ".json") {
		return e.Target.Open(ctx, name)
	}
	if *e.opened++; *e.opened > 1 {
		return io.NopCloser(bytes.NewReader(e.then)), nil
	}
	return e.Target.Open(ctx, name)
}

// Read never returns data that differs from what was verified, even if the
// archive is replaced afterward.
func TestAnArchiveCannotBeExchangedAfterItWasVerified(t *testing.T) {
	text := noise(9 << 20)
	dir := t.TempDir()
	m := take(t, dir, text, nil)
	whole := readFile(t, sink.NewDir(dir), m.File)
	late := bytes.Clone(whole)
	late[len(late)-100] ^= 1
	for name, then := range map[string][]byte{
		"another from the start": noise(len(whole) + 1)[1:],
		"its last part":          late,
		"cut":                    whole[:len(whole)/2],
		"nothing":                nil,
	} {
		t.Run(name, func(t *testing.T) {
			opened := 0
			var got bytes.Buffer
			err := backup.Read(t.Context(), exchanging{sink.NewDir(dir), &opened, then}, place, m, nil, nil, func(r io.Reader) error {
				_, err := io.Copy(&got, r)
				return err
			})
			if !errors.Is(err, backup.ErrDamaged) || !bytes.HasPrefix(text, got.Bytes()) || got.Len() == len(text) {
				t.Errorf("%d bytes were given out, error %v", got.Len(), err)
			}
		})
	}
}

func readFile(t *testing.T, d backup.Target, file string) []byte {
	t.Helper()
	r, err := d.Open(t.Context(), filepath.Join("c1/db", file))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	text, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// A damaged archive is detected before any of it is loaded.
func TestRestoreLoadsNothingFromDamagedArchive(t *testing.T) {
	dir := t.TempDir()
	m := take(t, dir, noise(1<<20), nil)
	whole := readFile(t, sink.NewDir(dir), m.File)
	whole[len(whole)-1] ^= 1
	if err := sink.NewDir(dir).Put(t.Context(), "c1/db/"+m.File, whole); err != nil {
		t.Fatal(err)
	}
	loaded := false
	err := backup.Read(t.Context(), sink.NewDir(dir), place, m, nil, nil, func(io.Reader) error { loaded = true; return nil })
	if !errors.Is(err, backup.ErrDamaged) || loaded {
		t.Errorf("loaded: %t, error %v", loaded, err)
	}
}

// Decompression stops at the recorded dump size.
func TestDecompressionBombIsRejected(t *testing.T) {
	testenv.CI(t)
	dir := t.TempDir()
	m := take(t, dir, make([]byte, 512<<20), nil)
	if m.Size > 1<<20 {
		t.Fatalf("an archive of %d bytes is no bomb", m.Size)
	}
	m.DumpSize = 1 << 10
	p := &backup.Progress{}
	if err := backup.Verify(t.Context(), sink.NewDir(dir), place, m, nil, p); !errors.Is(err, backup.ErrDamaged) {
		t.Error(err)
	}
	if n := p.Dumped.Load(); n > m.DumpSize+1 {
		t.Errorf("%d bytes were unpacked", n)
	}
}

func TestManifestsAreRecognizedByTheirSignature(t *testing.T) {
	signer := func(b byte) backup.Signer {
		s, err := backup.NewSigner(bytes.Repeat([]byte{b}, 32))
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	ours, theirs := signer(1), signer(2)
	signed := take(t, t.TempDir(), []byte("x"), func(j *backup.Job) { j.Signer = ours })
	if err := signed.SignedBy(ours.String()); err != nil {
		t.Errorf("our own: %v", err)
	}
	if err := signed.SignedBy(theirs.String()); !errors.Is(err, backup.ErrSignature) {
		t.Errorf("another cluster's key: %v", err)
	}
	if err := take(t, t.TempDir(), []byte("x"), nil).SignedBy(ours.String()); !errors.Is(err, backup.ErrSignature) {
		t.Errorf("without a signature: %v", err)
	}
	if err := signed.SignedBy("geheim"); err == nil || errors.Is(err, backup.ErrSignature) {
		t.Errorf("what is no key: %v", err)
	}
	changed := signed
	changed.Content.Engine = "redis"
	if err := changed.SignedBy(ours.String()); !errors.Is(err, backup.ErrSignature) {
		t.Errorf("a changed manifest: %v", err)
	}
}

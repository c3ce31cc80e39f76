package tasks

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/helper/volumetool"
	"github.com/supervisord/supervisord/internal/state"
)

// The restic engine stores files in one repository for each target. The backup's archive is only
// a resticIndex, so it is signed, encrypted and retained like any other backup. Snapshot IDs are
// hashes of their content, so the proof of the index also covers the files.

// defaultResticImage provides restic unless x-backup.restic_image is set.
const defaultResticImage = "restic/restic:0.18.0"

// resticIndex is the dump of a restic backup.
type resticIndex struct {
	// Repository is the name of the repository in the directory of the manifest.
	Repository string `json:"repository"`
	Password   string `json:"password"`
	// Snapshots has the full ID of the snapshot in each target.
	Snapshots []string `json:"snapshots"`
	content   backup.Content
}

// Extension implements backup.Dumper.
func (resticIndex) Extension() string { return ".restic" }

// Dump implements backup.Dumper.
func (i resticIndex) Dump(_ context.Context, to io.Writer) (backup.Content, error) {
	return i.content, json.NewEncoder(to).Encode(i)
}

// resticKey returns the name and password of the repository for a set of age recipients. Each set
// has its own repository, because the password is readable by whoever can decrypt one index.
func (f resticFormat) resticKey(ctx context.Context, service string, recipients []string) (resticIndex, error) {
	if f.Secret == nil {
		return resticIndex{}, errors.New("this host has no cluster key to derive restic's password from")
	}
	secret, err := f.Secret(ctx, fmt.Sprintf("restic repository of %s for %s", service, slices.Sorted(slices.Values(recipients))))
	if err != nil {
		return resticIndex{}, fmt.Errorf("derive restic's password: %w", err)
	}
	name := sha256.Sum256(secret)
	return resticIndex{Repository: "restic-" + hex.EncodeToString(name[:6]), Password: hex.EncodeToString(secret)}, nil
}

// store stores the files in each target's repository, and then writes the index to the
// targets for which that has succeeded.
func (f resticFormat) store(ctx context.Context, c state.Cluster, w *work, job backup.Job, places []state.Mount) (m backup.Manifest, copies []backup.Copy, remark string, err error) {
	index, err := f.resticKey(ctx, job.Service, job.Recipients)
	if err != nil {
		return m, nil, "", err
	}
	at := repositoryAt{place: job.Place, key: index}
	index.content.Engine = state.EngineRestic
	var trees []string
	for n, place := range places {
		trees = append(trees, path.Join(resticData, treeName(n, place.Target)))
		at.mounts = append(at.mounts, helperMount(place, trees[n], true))
		index.content.Tables = append(index.content.Tables, backup.Table{Database: place.Source, Name: place.Target})
	}
	w.progress.Enter("dump")
	job.Targets = slices.Clone(job.Targets)
	for n, target := range job.Targets {
		at.target = target.String()
		err := withinReserve(ctx, at.target, func(ctx context.Context) error {
			return f.withRepository(ctx, w.task, at, func(r repository) error {
				run := resticRun{hostTools: f.hostTools, repository: r, task: w.task, places: places, trees: trees}
				s, paused, err := run.backup(ctx, c.Spec.Services[w.task.Service].Backup.Storage.MaxPause)
				if err == nil {
					// restic reports only the total number of files.
					index.Snapshots = append(index.Snapshots, s.Snapshot)
					index.content.Tables[0].Rows = s.Files
					remark = fmt.Sprintf("; restic added %d bytes%s", s.Added, paused)
				}
				return err
			})
		})
		if err != nil {
			job.Targets[n] = unusable{at.target, err}
		}
	}
	job.Dumper = index
	m, copies, err = job.Run(ctx)
	return m, copies, remark, err
}

var repositoryName = regexp.MustCompile(`^restic-[0-9a-f]+$`)

// withSnapshot calls do with the repository and the snapshot of an archive's target.
func (f resticFormat) withSnapshot(ctx context.Context, w *work, a archive, mounts []state.Mount, do func(r repository, snapshot string) error) error {
	var index resticIndex
	if err := a.read(ctx, func(plain io.Reader) error { return json.NewDecoder(io.LimitReader(plain, 1<<20)).Decode(&index) }); err != nil {
		return err
	}
	if !repositoryName.MatchString(index.Repository) {
		return fmt.Errorf("%w: invalid repository name %.100q", backup.ErrDamaged, index.Repository)
	}
	at := repositoryAt{target: a.target.String(), place: a.place, key: index, readOnly: true, mounts: mounts}
	if err := at.exists(ctx, a.target); err != nil {
		return err
	}
	return f.withRepository(ctx, w.task, at, func(r repository) error {
		all, err := r.snapshots(ctx)
		if err != nil {
			return err
		}
		found := slices.IndexFunc(all, func(s resticSnapshot) bool { return slices.Contains(index.Snapshots, s.ID) })
		if found < 0 {
			return fmt.Errorf("%w: its snapshot is missing from the restic repository", backup.ErrDamaged)
		}
		return do(r, all[found].ID)
	})
}

// extract restores the selected trees of a snapshot into empty storage and verifies them.
func (f resticFormat) extract(ctx context.Context, w *work, r restoration, a archive, storage []state.Mount) error {
	into := r.byTable(storage)
	if len(into) == 0 {
		return nil
	}
	var mounts []state.Mount
	args := []string{"restore", "--verify", "--target=" + resticRestore}
	for _, n := range slices.Sorted(maps.Keys(into)) {
		tree := path.Join(resticData, treeName(n, a.manifest.Content.Tables[n].Name))
		mounts = append(mounts, helperMount(into[n], resticRestore+tree, false))
		args = append(args, "--include="+tree)
	}
	w.progress.Enter("restore")
	err := f.withSnapshot(ctx, w, a, mounts, func(r repository, snapshot string) error {
		var help bytes.Buffer
		if err := r.run(ctx, &help, "restore", "--help"); err != nil {
			return err
		}
		if bytes.Contains(help.Bytes(), []byte("--sparse")) {
			args = append(args, "--sparse")
		}
		return r.read(ctx, nil, append(args, snapshot)...)
	})
	if err != nil {
		return err
	}
	_, err = f.onTrees(ctx, w.task.ID, volumetool.OpSync, mounts)
	return err
}

// readDump writes the plain dump of a backup. For restic, that is a tar archive of the snapshot.
func (h *hostTools) readDump(ctx context.Context, w *work, a archive, to io.Writer) error {
	if a.manifest.Content.Engine != state.EngineRestic {
		return a.read(ctx, func(plain io.Reader) error { _, err := io.Copy(to, plain); return err })
	}
	return resticFormat{h}.withSnapshot(ctx, w, a, nil, func(r repository, snapshot string) error {
		return r.read(ctx, to, "dump", "--archive=tar", snapshot, resticData)
	})
}

// verify reads a copy of a backup in full.
func (h *hostTools) verify(ctx context.Context, w *work, a archive) error {
	if a.manifest.Content.Engine == state.EngineRestic {
		return h.readDump(ctx, w, a, io.Discard)
	}
	return backup.Verify(ctx, a.target, a.place, a.manifest, a.keys, w.progress)
}

// prune removes the snapshots of the backups that a prune task names, and those of backups
// that were interrupted. It runs before their manifests are removed, so that it can be repeated.
// It skips the targets that the witness could not check. On a full disk, partial data remains
// until the next prune, which needs space for a lock and an index.
func (f resticFormat) prune(ctx context.Context, c state.Cluster, t state.Task, unchecked map[string]error) error {
	done := map[[2]string]bool{}
	var errs []error
	for _, id := range t.Backups {
		record, _ := c.Backups.Get(state.BackupKey(t.Service, id))
		if record.Engine != state.EngineRestic {
			continue
		}
		for _, target := range f.stores().reachable(c, record) {
			if unchecked[target.String()] != nil {
				continue
			}
			at := repositoryAt{target: target.String(), place: place(c, t.Service)}
			m, err := backup.ReadManifest(ctx, target, at.place, id)
			if err == nil {
				at.key, err = f.resticKey(ctx, t.Service, m.Recipients)
			}
			if err == nil {
				err = at.exists(ctx, target)
			}
			if gone(err) {
				continue
			}
			if key := [2]string{at.target, at.key.Repository}; err == nil && !done[key] {
				done[key] = true
				err = f.withRepository(ctx, t, at, func(r repository) error { return r.forget(ctx, c, target, t) })
			}
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// resticRun stores one backup in one repository. trees has the paths at which restic mounts the places.
type resticRun struct {
	*hostTools
	repository repository
	task       state.Task
	places     []state.Mount
	trees      []string
}

// backup takes a snapshot while the files are in use. If a database has changed meanwhile, it replaces that
// snapshot with one that it takes while the writers are paused, for which restic reads only the changed files.
func (r resticRun) backup(ctx context.Context, maxPause time.Duration) (s resticSummary, remark string, err error) {
	began := time.Now()
	live, err := r.repository.backup(ctx, r.task, r.trees)
	if err != nil {
		return live, "", err
	}
	database, err := r.writtenDatabase(ctx, began)
	if err != nil || database == "" {
		return live, "", err
	}
	s, paused, err := r.backupPaused(ctx, cmp.Or(maxPause, state.DefaultMaxPause))
	if err != nil {
		return s, "", fmt.Errorf("copy the database %.200q: %w", database, err)
	}
	s.Added += live.Added
	remark = fmt.Sprintf("; paused for %s because of the database %.200q", paused.Round(10*time.Millisecond), database)
	return s, remark, r.repository.run(ctx, nil, "forget", live.Snapshot)
}

func (r resticRun) backupPaused(ctx context.Context, limit time.Duration) (s resticSummary, paused time.Duration, err error) {
	if err := r.checkPausable(r.places); err != nil {
		return s, 0, err
	}
	r.pausing.Lock()
	defer r.pausing.Unlock()
	paused, err = r.storage.WhilePaused(ctx, r.task.ID, r.places, limit, func(limited context.Context) (err error) {
		began := time.Now()
		database := ""
		if s, err = r.repository.backup(limited, r.task, r.trees); err == nil {
			database, err = r.writtenDatabase(limited, began)
		}
		switch {
		case err != nil && limited.Err() != nil:
			return cmp.Or(ctx.Err(), errPauseEnded(limit))
		case database != "":
			return fmt.Errorf("%.200q changed during the pause: %s", database, foreignWriter)
		}
		return err
	})
	return s, paused, err
}

// writtenDatabase returns a database in the places that has changed since a time, or "".
func (r resticRun) writtenDatabase(ctx context.Context, since time.Time) (string, error) {
	request := volumetool.Request{Op: volumetool.OpFindWritten, Since: since}
	var mounts []state.Mount
	for n, place := range r.places {
		request.Roots = append(request.Roots, volumetool.Root{Name: treeName(n, place.Target), Dir: helperDir(n)})
		mounts = append(mounts, helperMount(place, helperDir(n), true))
	}
	found, err := r.tool(ctx, r.task.ID, mounts, request)
	if err != nil {
		return "", fmt.Errorf("look for a database that is in use: %w", err)
	}
	return found.Database, nil
}

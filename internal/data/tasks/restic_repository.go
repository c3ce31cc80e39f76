package tasks

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/helper/volumetool"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
)

// repository runs restic on one repository.
type repository struct {
	helper helper
	env    []string
	// program is restic with its global options.
	program []string
}

// resticData is the directory under which restic sees the trees, and resticRestore the directory
// that it restores that one into.
const (
	resticData    = "/data"
	resticRestore = "/restore"
)

// repositoryAt describes a repository and the container that accesses it.
type repositoryAt struct {
	target string
	place  backup.Place
	key    resticIndex
	// readOnly is set for restores, which must work with read-only credentials.
	readOnly bool
	mounts   []state.Mount
}

func (at repositoryAt) dir() string {
	return path.Join(at.place.Cluster, at.place.Service, at.key.Repository)
}

// exists returns an error that wraps fs.ErrNotExist if the target has no such repository.
func (at repositoryAt) exists(ctx context.Context, target backup.Source) error {
	config, err := target.Open(ctx, path.Join(at.dir(), "config"))
	if err != nil {
		return fmt.Errorf("open the restic repository: %w", err)
	}
	return config.Close()
}

// withRepository calls do with a container that runs restic on a repository.
func (f resticFormat) withRepository(ctx context.Context, t state.Task, at repositoryAt, do func(repository) error) error {
	c, _ := f.Cluster.Current()
	// The container gets the repository's secrets, so its image must be from the same project.
	owner := t.Service
	if t.From == "" {
		owner = at.place.Service
	}
	b := cmp.Or(c.For(owner).Spec.BackupOf(owner), &state.Backup{})
	r := repository{program: []string{"restic"}, env: []string{"RESTIC_PASSWORD=" + at.key.Password, "RESTIC_CACHE_DIR=/cache", "TMPDIR=/scratch", "RESTIC_PROGRESS_FPS=0.2"}}
	if at.readOnly {
		r.program = append(r.program, "--no-lock")
	} else if b.LowPriority {
		r.program = []string{"nice", "-n", "19", "restic"}
	}
	remote := strings.HasPrefix(at.target, "s3://")
	cache := state.Mount{Type: "volume", Target: "/cache"}
	// Restores and their tests read everything from the target, so that a cache hides no damage.
	if remote && !at.readOnly && f.Cache != "" {
		if err := os.MkdirAll(f.Cache, 0o700); err != nil {
			return fmt.Errorf("create restic's cache: %w", err)
		}
		cache.Type = "bind"
		cache.Source = f.Cache
		r.program = append(r.program, "--cleanup-cache")
	}
	mounts := append(slices.Clone(at.mounts), state.Mount{Type: "volume", Target: "/scratch"}, cache)
	dir := at.dir()
	if remote {
		mounts = append(mounts, r.useHostNetwork(f.Getenv)...)
		if err := r.useBucket(c.BackupSettingsOf(owner), f.Getenv, at.target, dir); err != nil {
			// A missing credentials file must not look like a missing backup.
			return errors.New(err.Error())
		}
	} else {
		if dir = path.Join(at.target, dir); !at.readOnly {
			if err := os.MkdirAll(dir, 0o700); err != nil {
				return err
			}
		}
		r.env = append(r.env, "RESTIC_REPOSITORY=/repository")
		mounts = append(mounts, state.Mount{Type: "bind", Source: dir, Target: "/repository", ReadOnly: at.readOnly})
	}
	return f.withHelper(ctx, t.ID, cmp.Or(b.Storage.ResticImage, defaultResticImage), mounts, func(h helper) error {
		r.helper = h
		return do(r)
	})
}

// useBucket points restic at a directory of an S3 target.
func (r *repository) useBucket(settings state.BackupSettings, getenv func(string) string, target, dir string) error {
	bucket, prefix, err := sink.ParseS3(target)
	if err != nil {
		return err
	}
	var credentials sink.Credentials
	switch {
	case settings.S3Credentials != "":
		credentials, err = sink.ReadCredentials(settings.S3Credentials)
	case settings.S3RoleEndpoint != "":
		err = errors.New("engine restic does not support instance roles; set x-supervisor.backup.s3.credentials_file")
	default:
		credentials, err = environCredentials(settings, getenv)
	}
	if err != nil {
		return err
	}
	region := cmp.Or(settings.S3Region, getenv("AWS_REGION"), getenv("AWS_DEFAULT_REGION"), "us-east-1")
	endpoint := strings.TrimSuffix(cmp.Or(settings.S3Endpoint, "https://s3."+region+".amazonaws.com"), "/")
	r.env = append(r.env, "RESTIC_REPOSITORY=s3:"+endpoint+"/"+path.Join(bucket, prefix, dir), "AWS_DEFAULT_REGION="+region,
		"AWS_ACCESS_KEY_ID="+credentials.AccessKey, "AWS_SECRET_ACCESS_KEY="+credentials.SecretKey, "AWS_SESSION_TOKEN="+credentials.SessionToken)
	if settings.S3VirtualHosted {
		r.program = append(r.program, "--option=s3.bucket-lookup=dns")
	} else if settings.S3Endpoint != "" {
		r.program = append(r.program, "--option=s3.bucket-lookup=path")
	}
	return nil
}

// useHostNetwork gives restic the proxy and the certificate authorities that the daemon's own
// requests use. It returns the mounts that restic needs for them.
func (r *repository) useHostNetwork(getenv func(string) string) (mounts []state.Mount) {
	for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"} {
		if value := cmp.Or(getenv(name), getenv(strings.ToLower(name))); value != "" {
			r.env = append(r.env, name+"="+value)
		}
	}
	bundles := []string{
		getenv("SSL_CERT_FILE"), "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem",
	}
	for _, bundle := range bundles {
		if info, err := os.Stat(bundle); err == nil && info.Mode().IsRegular() {
			r.env = append(r.env, "SSL_CERT_FILE=/host-authorities.pem")
			return []state.Mount{{Type: "bind", Source: bundle, Target: "/host-authorities.pem", ReadOnly: true}}
		}
	}
	return nil
}

// resticError is a failure of restic.
type resticError struct {
	command string
	code    int
	output  string
	// unreadable is set if restic reported an error for a file that had not simply been deleted.
	unreadable bool
}

// resticIncomplete is restic's exit code for a snapshot that lacks some files.
const resticIncomplete = 3

// resticOutput collects the standard error of restic.
type resticOutput struct {
	text.TailWriter
	line       []byte
	unreadable bool
}

var fileDeleted = regexp.MustCompile(`no such file or directory|"Err":2\b`)

func (o *resticOutput) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		if o.line = append(o.line, part...); bytes.HasSuffix(part, []byte("\n")) {
			o.unreadable = o.unreadable || (bytes.Contains(o.line, []byte(`"message_type":"error"`)) && !fileDeleted.Match(o.line))
			o.line = o.line[:0]
		}
	}
	return o.TailWriter.Write(p)
}

func (e *resticError) Error() string {
	return fmt.Sprintf("restic %s exited with code %d: %s", e.command, e.code, e.output)
}

// resticDamage matches the messages with which restic reports missing or corrupt repository files.
var resticDamage = regexp.MustCompile(`ciphertext verification failed|not found in (the )?(repository|index)|invalid data returned|does not match id|Unexpected content|wrong data returned|` +
	`/repository/\S+: no such file|The specified key does not exist|wrong password or no key found`)

// run runs a restic command. out may be nil.
func (r repository) run(ctx context.Context, out io.Writer, args ...string) error {
	var output resticOutput
	c := dump.Command{Argv: slices.Concat(r.program, args), Env: r.env, Stdout: cmp.Or[io.Writer](out, &output), Stderr: &output}
	code, err := r.helper.tools.runWatched(ctx, r.helper.id, c)
	if err == nil && code != 0 {
		err = &resticError{args[0], code, redact.Output(output.String(), r.env), output.unreadable}
	}
	return err
}

// read is run for a command that reads a snapshot. It recognizes damage.
func (r repository) read(ctx context.Context, out io.Writer, args ...string) error {
	err := r.run(ctx, out, args...)
	if failed, ok := errors.AsType[*resticError](err); ok && resticDamage.MatchString(failed.output) {
		return fmt.Errorf("%w: %w", backup.ErrDamaged, err)
	}
	return err
}

// resticSnapshot is an element of the output of restic snapshots. Its tag is the backup's ID.
type resticSnapshot struct {
	ID   string   `json:"id"`
	Tags []string `json:"tags"`
}

func (r repository) snapshots(ctx context.Context) (all []resticSnapshot, err error) {
	var out bytes.Buffer
	if err := r.read(ctx, &out, "snapshots", "--json"); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(out.Bytes(), &all); err != nil {
		return nil, fmt.Errorf("read the output of restic snapshots: %w", err)
	}
	return all, nil
}

// resticSummary is the last line of the output of restic backup.
type resticSummary struct {
	Snapshot string `json:"snapshot_id"`
	Files    int64  `json:"total_files_processed"`
	Added    int64  `json:"data_added"`
}

// backup creates the repository if necessary, and stores a snapshot of the trees.
func (r repository) backup(ctx context.Context, t state.Task, trees []string) (s resticSummary, err error) {
	// This also removes the locks of interrupted runs once restic considers them stale.
	if unusable := r.run(ctx, nil, "unlock"); unusable != nil {
		if err := r.run(ctx, nil, "init"); err != nil {
			return s, errors.Join(unusable, err)
		}
	}
	args := []string{"backup", "--json", "--host=" + t.Service, "--tag=" + t.Backup}
	for _, tree := range trees {
		args = append(args, "--exclude="+tree+"/lost+found", "--exclude="+tree+"/"+volumetool.ReservedPrefix+"*")
	}
	var out text.TailWriter
	for attempt := 1; ; attempt++ {
		out = text.TailWriter{}
		err := r.run(ctx, &out, append(args, trees...)...)
		failed, ok := errors.AsType[*resticError](err)
		incomplete := ok && failed.code == resticIncomplete
		if err == nil || (incomplete && !failed.unreadable) {
			break
		}
		// Older versions do not report why a file could not be read.
		if !incomplete || attempt == captureAttempts {
			return s, err
		}
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	at := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, `"message_type":"summary"`) })
	if at < 0 || json.Unmarshal([]byte(lines[at]), &s) != nil || s.Snapshot == "" {
		return s, errors.New("restic backup reported no snapshot")
	}
	// Older versions report a short ID.
	all, err := r.snapshots(ctx)
	if at = slices.IndexFunc(all, func(one resticSnapshot) bool { return strings.HasPrefix(one.ID, s.Snapshot) }); at < 0 {
		return s, cmp.Or(err, errors.New("the new snapshot is missing from the repository"))
	}
	s.Snapshot = all[at].ID
	return s, nil
}

// forget removes the snapshots of a prune task's backups and of this cluster's interrupted backups,
// and then the data that only they used.
func (r repository) forget(ctx context.Context, c state.Cluster, target backup.Source, t state.Task) error {
	p := place(c, t.Service)
	if err := r.run(ctx, nil, "unlock"); err != nil {
		return err
	}
	all, err := r.snapshots(ctx)
	if err != nil {
		return err
	}
	var old []string
	for _, s := range all {
		// restic writes a snapshot before the witness can see the backup, so a snapshot that the
		// state does not explain may belong to a backup that another copy of the state is taking.
		if len(s.Tags) != 1 || !strings.HasPrefix(s.Tags[0], p.Service+"-") || !c.Explains(t.Service, s.Tags[0]) {
			continue
		}
		// A missing manifest may return, for example while the objects are being copied to a new store.
		record, _ := c.Backups.Get(state.BackupKey(t.Service, s.Tags[0]))
		if _, absent := record.Absent[target.String()]; absent {
			continue
		}
		if slices.Contains(t.Backups, s.Tags[0]) {
			old = append(old, s.ID)
			continue
		}
		// A recorded copy is marked as absent only by the next listing of the target.
		if slices.Contains(record.Copies, target.String()) {
			continue
		}
		if _, err := backup.ReadManifest(ctx, target, p, s.Tags[0]); errors.Is(err, fs.ErrNotExist) {
			old = append(old, s.ID)
		}
	}
	if len(old) > 0 {
		if err := r.run(ctx, nil, append([]string{"forget"}, old...)...); err != nil {
			return err
		}
	}
	if errors.Is(diskspace.Check(disksOfTarget(target.String()), 0), syscall.ENOSPC) {
		// Repacking writes new files before it removes old ones.
		return r.run(ctx, nil, "prune", "--max-repack-size=0")
	}
	return r.run(ctx, nil, "prune")
}

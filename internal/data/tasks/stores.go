package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/state"
)

// stores gives this host access to backup targets.
type stores struct {
	host   string
	getenv func(string) string
}

// targets returns a service's named targets, in the order of the compose file. A
// target that cannot be opened is still included and fails on use, so that the
// other targets keep working.
func (s stores) targets(c state.Cluster, service string, names []string) []backup.Target {
	out := make([]backup.Target, len(names))
	for i, name := range names {
		out[i] = s.target(c.BackupSettingsOf(service), name)
	}
	return out
}

// uploadTargets is like targets, with S3 parts sized for the service's next backup.
func (s stores) uploadTargets(c state.Cluster, service string, names []string) []backup.Target {
	var expected int64
	for r := range c.BackupsOf(service) {
		expected = max(expected, r.Size)
	}
	if line, _ := c.BackupLines.Get(service); line.Backup.Count > 0 {
		// The failed attempt may have run out of parts.
		expected = max(expected, retrySize)
	}
	out := make([]backup.Target, len(names))
	for i, name := range names {
		out[i] = s.limited(c.BackupSettingsOf(service), name, expected)
	}
	return out
}

// retrySize is the least expected size of a backup after a failed one. It selects
// parts of 66 MiB, enough for an archive of 640 GiB.
const retrySize = 80 << 30

func (s stores) target(settings state.BackupSettings, name string) backup.Target {
	return backup.WithStallLimit(s.open(settings, name, 0), settings.StallTimeout)
}

func (s stores) open(settings state.BackupSettings, name string, expectedSize int64) store {
	if !strings.HasPrefix(name, "s3://") {
		return sink.NewDir(name)
	}
	var credentials sink.Credentials
	var err error
	switch {
	case settings.S3Credentials != "":
		credentials, err = sink.ReadCredentials(settings.S3Credentials)
	case settings.S3RoleEndpoint == "":
		credentials, err = environCredentials(settings, s.getenv)
	}
	if err != nil {
		return unusable{name, err}
	}
	t, err := sink.NewS3(sink.S3Options{
		URL: name, Endpoint: settings.S3Endpoint, VirtualHosted: settings.S3VirtualHosted, ExpectedSize: expectedSize,
		Region:      cmp.Or(settings.S3Region, s.getenv("AWS_REGION"), s.getenv("AWS_DEFAULT_REGION")),
		Credentials: credentials, InstanceRoleEndpoint: settings.S3RoleEndpoint,
	})
	if err != nil {
		return unusable{name, err}
	}
	return t
}

// environCredentials returns the credentials in the daemon's environment, which belong to the main project.
func environCredentials(settings state.BackupSettings, getenv func(string) string) (sink.Credentials, error) {
	if settings.NoEnvironment {
		return sink.Credentials{}, errors.New("a side project must set x-supervisor.backup.s3.credentials_file in its own compose file")
	}
	return sink.EnvironCredentials(getenv)
}

// unusable is a target on which every call fails.
type unusable struct {
	name string
	err  error
}

func (u unusable) String() string { return sink.Redact(u.name) }

func (u unusable) Create(context.Context, string) (backup.Upload, error) { return nil, u.err }

func (u unusable) Put(context.Context, string, []byte) error { return u.err }

// Open does not wrap the error: a missing credentials file must not match
// fs.ErrNotExist, which means that the backup is missing.
func (u unusable) Open(context.Context, string) (io.ReadCloser, error) {
	return nil, errors.New(u.err.Error())
}

// Names does not wrap the error either, because fs.ErrNotExist means an empty directory.
func (u unusable) Names(context.Context, string, string) ([]string, error) {
	return nil, errors.New(u.err.Error())
}

func (u unusable) Dirs(ctx context.Context, dir string) ([]string, error) {
	return u.Names(ctx, dir, "")
}

func (u unusable) Remove(context.Context, string) error { return u.err }

// reachable returns the copies of a backup that this host can read. Directories
// on other hosts are excluded.
func (s stores) reachable(c state.Cluster, r state.BackupRecord) []backup.Target {
	var names []string
	for _, name := range r.Copies {
		if r.Host == s.host || strings.HasPrefix(name, "s3://") {
			names = append(names, name)
		}
	}
	return s.targets(c, r.Service, names)
}

// keysOf returns the private keys of a view's project if a backup is encrypted.
func keysOf(c state.Cluster, r state.BackupRecord) (backup.Keys, error) {
	if !r.Encrypted {
		return nil, nil
	}
	file := c.Spec.Backup.Identity
	if file == "" {
		return nil, fmt.Errorf("%w: the backup is encrypted, but x-supervisor.backup.age_identity_file is not set", backup.ErrNoKey)
	}
	return backup.Identities(file)
}

// Sent implements backup.Target.
func (unusable) Sent() int64 { return 0 }

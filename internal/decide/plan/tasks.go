package plan

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// TaskOrder is a task requested by an operator: a backup of Service, a restore
// test of Backup, or a restore of Backup to the destination To, in the format
// of state.Task.To. For a move, or a recovery from Backup, To is the host that
// receives the data of Service.
type TaskOrder struct {
	Kind    state.TaskKind
	Service string
	Backup  string
	To      string
	// From is the location of a backup that is not recorded in the state. It is
	// restored into Service.
	From string
	// Empty makes a recovery start Service without data. If it is false and Backup
	// is empty, the recovery uses the newest backup that restores.
	Empty bool
	// Join lets a move switch to the destination's copy of shared storage.
	Join bool
	// Repairs lets a restore replace the storage of a database that has no working server.
	Repairs bool
}

// Refusal is the error for an order that no host can carry out.
type Refusal struct {
	Reason  RefusalReason
	Message string
	// Hint suggests a remedy. It is empty if the message is enough.
	Hint string
}

// RefusalReason is a machine-readable category of refusal.
type RefusalReason string

// Refusal reasons.
const (
	// RefusalUnknown means that the order names something that does not exist.
	RefusalUnknown RefusalReason = "unknown"
	// RefusalInvalid means that the order is invalid.
	RefusalInvalid RefusalReason = "invalid"
	// RefusalUnavailable means that the order is impossible in the cluster's
	// current state.
	RefusalUnavailable RefusalReason = "unavailable"
)

func (r *Refusal) Error() string { return r.Message }

func unavailable(format string, args ...any) error {
	return &Refusal{Reason: RefusalUnavailable, Message: fmt.Sprintf(format, args...)}
}

// TaskHost returns the service that an order belongs to and the host that will
// carry it out. Any error is a *Refusal.
func TaskHost(c state.Cluster, o TaskOrder) (service, host string, err error) {
	source, into := orderServices(c, o)
	if c = c.For(into); c.Owns(source) {
		return taskHost(c, o)
	}
	host, err = crossProjectHost(c, o, into)
	return into, host, err
}

// taskHost is TaskHost in the view of the project that the order works on.
func taskHost(c state.Cluster, o TaskOrder) (service, host string, err error) {
	if o.Empty && o.Kind != state.TaskRecover {
		return "", "", &Refusal{Reason: RefusalInvalid, Message: fmt.Sprintf("only a recovery can start a service empty, not a %s", o.Kind)}
	}
	if o.Join && o.Kind != state.TaskMove {
		return "", "", &Refusal{Reason: RefusalInvalid, Message: fmt.Sprintf("only a move can join copies of storage, not a %s", o.Kind)}
	}
	if p, ok := state.ParsePoint(o.Backup); ok && o.Kind != state.TaskBackup {
		return replayHost(c, o, p)
	}
	switch o.Kind {
	case state.TaskBackup:
		host, err = backupHost(c, o.Service)
		return o.Service, host, err
	case state.TaskRestoreTest:
		return restoreTestHost(c, o.Backup)
	case state.TaskRestore:
		if swapsStorage(c, o) {
			return storageRestoreHost(c, o)
		}
		return restoreHost(c, o)
	case state.TaskMove, state.TaskRecover:
		return o.Service, o.To, cmp.Or(inRecoveryOrder(c, o), canRelocate(c, o))
	}
	return "", "", &Refusal{Reason: RefusalInvalid, Message: fmt.Sprintf("a task of kind %q cannot be requested", o.Kind)}
}

// backupHost returns the host that backs up a service, which is where its
// database runs.
func backupHost(c state.Cluster, service string) (string, error) {
	c = c.For(service)
	_, ok := c.Spec.Services[service]
	switch backedUp := c.Spec.BackupOf(service) != nil; {
	case !ok && !backedUp:
		return "", &Refusal{Reason: RefusalUnknown, Message: fmt.Sprintf("no service or external database named %q has backups", service)}
	case !backedUp:
		return "", &Refusal{Reason: RefusalUnavailable, Message: service + " has no x-backup key", Hint: "add x-backup to specify the database and where its backups go"}
	}
	host := ServingHost(c, service)
	if s, missing := missingStorage(c, service); host == "" && missing {
		fault := s.Missing.Phrase()
		if s.Missing != state.StorageEmpty {
			// Match the error of a backup that finds the loss itself.
			fault = "does not exist"
		}
		return "", unavailable("%s of %s %s on %s, so there is nothing to back up", s.Mount().Place(), service, fault, s.Host)
	}
	if host == "" && (c.Asleep(service) || c.Waking(service)) {
		// The task wakes the service and waits for it.
		host = DataHost(c, service)
	}
	switch _, external := c.Spec.ExternalDatabase(service); {
	case host != "":
		return host, nil
	case external:
		return "", unavailable("no host can back up %s now", service)
	}
	return "", unavailable("no instance of %s is ready", service)
}

// readingHost returns a backup's record and a host that can read the backup.
func readingHost(c state.Cluster, id string) (b state.BackupRecord, host string, err error) {
	b, ok := c.FindBackup(id)
	if !ok {
		return b, "", &Refusal{Reason: RefusalUnknown, Message: fmt.Sprintf("backup %q not found", id), Hint: "run supervisord backup list to list the backups"}
	}
	if b.Unavailable() {
		return b, "", &Refusal{Reason: RefusalUnavailable, Message: b.Absence(), Hint: "see backup_missing in the runbooks"}
	}
	if host = Reader(c, b); host == "" {
		return b, "", unavailable("%s is stored only on host %s, which is not available", id, b.Host)
	}
	return b, host, nil
}

func restoreTestHost(c state.Cluster, id string) (service, host string, err error) {
	b, host, err := readingHost(c, id)
	if err != nil {
		return "", "", err
	}
	if err := CanTestRestore(c.For(b.Service).Spec, b.Service); err != nil {
		return "", "", err
	}
	return b.Service, host, nil
}

// CanTestRestore returns a *Refusal if a service's backups cannot be restore-tested
// in a dedicated container, and nil otherwise.
func CanTestRestore(spec state.Spec, service string) error {
	db, external := spec.ExternalDatabase(service)
	if _, ok := spec.Services[service]; !external && !ok {
		return unavailable("%s is no longer in the compose file", service)
	}
	if external && db.Login.Image == "" {
		return unavailable("a restore test of %s needs a container image: set verify_image in its backup key in x-supervisor.databases", service)
	}
	return nil
}

var databasePattern = regexp.MustCompile(`^[a-zA-Z_][a-zA-Z0-9_-]{0,50}$`)

// restoreHost returns the host for a restore: the host of the destination
// database or, for a restore to a file, a host that can read the backup.
func restoreHost(c state.Cluster, o TaskOrder) (service, host string, err error) {
	var b state.BackupRecord
	if o.From == "" {
		b, host, err = readingHost(c, o.Backup)
	} else {
		// It is unknown which hosts can read the backup, so try the database's
		// host.
		b.Service = o.Service
		host, err = destinationHost(c, o, o.Service)
		b.Host = host
	}
	if err != nil {
		return "", "", err
	}
	if _, ok := state.ParseRestoreCheck(o.To); ok {
		// The database need not run: a failed release is the reason for a rollback.
		return b.Service, host, nil
	}
	into := b.Service
	switch kind, name, _ := strings.Cut(o.To, ":"); {
	case o.To == "":
	case kind == "database" && databasePattern.MatchString(name):
	case kind == "service" && name != "":
		into = name
	case kind == "file" && filepath.IsAbs(name):
		return b.Service, host, nil
	default:
		return "", "", &Refusal{Reason: RefusalInvalid, Message: fmt.Sprintf("to %q: expected database:NAME, service:NAME or file:/PATH", o.To)}
	}
	if db, ok := c.For(into).Spec.ExternalDatabase(into); ok && db.Engine == "redis" {
		return "", "", &Refusal{
			Reason: RefusalUnavailable, Message: "an external Redis cannot be restored in place, because that requires a second server alongside it",
			Hint: "use --to file:/PATH to write the snapshot, or --to service:NAME to restore into a service",
		}
	}
	at, err := destinationHost(c, o, into)
	if err != nil {
		return "", "", err
	}
	if o.From == "" && !CanRestoreOn(c, b, at) {
		return "", "", unavailable("%s is stored only on host %s, and %s runs on %s", b.ID, b.Host, into, at)
	}
	return b.Service, at, nil
}

// canRelocate returns a *Refusal if a host cannot take over a service's data,
// and nil otherwise.
func canRelocate(c state.Cluster, o TaskOrder) error {
	c = c.For(o.Service)
	s, ok := c.Spec.Services[o.Service]
	home, has := c.Homes.Get(s.Name)
	source, _ := c.Hosts.Get(home.Host)
	room, known := RoomsOf(c)[o.To]
	switch {
	case !ok:
		return &Refusal{Reason: RefusalUnknown, Message: fmt.Sprintf("service %q not found", o.Service)}
	case !known:
		return &Refusal{Reason: RefusalUnknown, Message: fmt.Sprintf("host %q is not part of the cluster", o.To), Hint: "run supervisord hosts"}
	case room.inPool():
		return unavailable("%s is a pool host, which holds no data", o.To)
	case s.OneHost && o.Kind == state.TaskRecover && !o.Empty && !s.Backup.SwapsStorage():
		return unavailable("the instances of %s share their data (x-shared); only a backup of its files can be restored on another host", s.Name)
	case !s.Stateful && len(s.MountedFiles) > 0 && !o.Empty:
		return tiedByFile(s)
	case !s.HasHome() && c.HostFor(s) != "":
		return unavailable("%s only reads the storage of other services, and follows when their data moves", s.Name)
	case !s.HasHome():
		return unavailable("%s is stateless and can run on any host", s.Name)
	case has && home.Host == o.To:
		return &Refusal{Reason: RefusalInvalid, Message: fmt.Sprintf("the data of %s is already on %s", s.Name, o.To)}
	}
	check := canMove
	if o.Kind == state.TaskRecover {
		check = canRecover
	}
	if err := check(c, s, source, o); err != nil {
		return err
	}
	if lack := room.lacks(s, ""); lack != "" {
		return unavailable("host %s cannot run %s: it %s", o.To, s.Name, lack)
	}
	for i := range c.Of(s.Name) {
		if !i.IsAdopted() {
			continue
		}
		hint := "replace it first: supervisord adopt finish"
		if source.IsLost() {
			hint = fmt.Sprintf("run supervisord hosts remove %s --abandon-data, then supervisord backup restore ID", source.Name)
		}
		return &Refusal{Reason: RefusalUnavailable, Message: i.Name + " still runs in a container that docker compose created", Hint: hint}
	}
	return nil
}

// vacated keeps a service stopped while its data moves to another host or must do so, and
// reports whether that is the case.
func (r *round) vacated(s state.Service) bool {
	if r.swapped(s) {
		return true
	}
	t, ok := state.Vacated(r.Cluster, s.Name)
	if !ok && r.Cluster.LeftBehind(s.Name) {
		r.Pending[s.Name] = "its shared storage was recovered on another host; run supervisord status for the next step"
		return true
	}
	if !ok {
		return false
	}
	why := "its data is being moved to " + t.Host
	if t.Kind == state.TaskRecover {
		why = fmt.Sprintf("its data is being recovered on %s from %s", t.Host, cmp.Or(t.Backup, "empty storage"))
	} else if used := r.stopAwaitsTurn(s); used != "" {
		why = used
	} else {
		for i := range r.Cluster.Of(s.Name) {
			// A reader on the destination already has the storage that it will have afterward.
			if (i.Active() || i.Phase == state.Parked) && i.Host != t.Host {
				r.do(state.Drain{ID: i.ID, Why: why}, "data is moved")
			}
		}
	}
	r.Pending[s.Name] = why
	return true
}

// remote reports whether a target is a bucket, which every host can read,
// rather than a directory.
func remote(target string) bool { return target != "" && !filepath.IsAbs(target) }

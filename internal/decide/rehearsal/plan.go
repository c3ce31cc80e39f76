package rehearsal

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// Order is what one host needs to rehearse the jobs of one database.
type Order struct {
	Host   string             `json:"host"`
	Backup state.BackupRecord `json:"backup"`
	// Database defines the copy, which the jobs reach under Names.
	Database state.Service `json:"database"`
	Names    []string      `json:"names"`
	// NewImage reports whether the copy's image differs from the active one.
	NewImage bool `json:"new_image,omitempty"`
	// Controls are the active revision's jobs. They run first, and so also apply the migrations
	// that were deployed after the backup.
	Controls []Run `json:"controls,omitempty"`
	Jobs     []Run `json:"jobs,omitempty"`
	// Inputs has the new revision's files, which the host's state lacks.
	Inputs *state.Inputs `json:"inputs,omitempty"`
	// Private withholds everything from the caller that may contain row values.
	Private bool `json:"private,omitempty"`
}

// Run is a job with a definition that is cut off from production.
type Run struct {
	Service   string                `json:"service"`
	Container state.Container       `json:"container"`
	Limits    state.RehearsalLimits `json:"limits,omitzero"`
	Withheld  []string              `json:"withheld,omitempty"`
}

// Files returns a spec with the files that the order's new containers mount.
func (o Order) Files() state.Spec {
	spec := state.Spec{Inputs: o.Inputs, Services: map[string]state.Service{o.Database.Name: o.Database}}
	for _, job := range o.Jobs {
		spec.Services[job.Service] = state.Service{Container: job.Container}
	}
	return spec
}

// Plan returns the orders that rehearse spec on top of c, and the jobs that use none of the databases.
// If private is set, the caller may not see row values.
func Plan(c state.Cluster, spec state.Spec, spare plan.SpareDisk, private bool) (orders []Order, skipped []string, err error) {
	databases := databasesOf(c.Spec, spec)
	if len(databases) == 0 {
		return nil, nil, errors.New("a rehearsal needs a PostgreSQL database with x-backup in the active revision")
	}
	jobs := assign(spec, databases)
	controls := assign(deployed(c), databases)
	for _, db := range databases {
		o := Order{Database: db.copy, NewImage: db.newImage, Inputs: spec.Inputs, Private: private}
		o.Names = slices.DeleteFunc(slices.Clone(db.names), isAddress)
		if len(jobs[db.name]) == 0 && !o.NewImage {
			continue
		}
		if private && o.NewImage {
			// The server itself could then put row values into the report.
			return nil, nil, fmt.Errorf("a token with the rehearse role cannot change the image of %s", db.name)
		}
		if db.copy.Container.Image == "" {
			return nil, nil, plan.CanTestRestore(spec, db.name)
		}
		if o.Backup, o.Host, err = source(c, db.name, spare); err != nil {
			return nil, nil, err
		}
		for _, s := range jobs[db.name] {
			o.Jobs = append(o.Jobs, isolated(db.redirect(s), spec, c.Spec))
		}
		for _, s := range controls[db.name] {
			o.Controls = append(o.Controls, isolated(db.redirect(s), c.Spec, spec))
		}
		orders = append(orders, o)
	}
	if len(orders) == 0 {
		return nil, nil, errors.New("there is nothing to rehearse: no job of a release uses a database with backups, " +
			"and no database image changes")
	}
	for _, s := range jobs[""] {
		skipped = append(skipped, s.Name)
	}
	return orders, skipped, nil
}

// database is a PostgreSQL server of the new revision that has backups.
type database struct {
	name     string
	copy     state.Service
	names    []string
	newImage bool
}

func isAddress(name string) bool {
	_, err := netip.ParseAddr(name)
	return err == nil
}

// redirect replaces the IP address of an external database in a job's settings, because only a name
// can be made to resolve to the copy.
func (db database) redirect(job state.Service) state.Service {
	at := slices.IndexFunc(db.names, isAddress)
	if at < 0 {
		return job
	}
	address := regexp.QuoteMeta(db.names[at])
	pattern := regexp.MustCompile(`\b` + address + `\b`)
	if strings.Contains(address, ":") {
		pattern = regexp.MustCompile(`\[` + address + `\]|` + pattern.String())
	}
	for _, words := range []*[]string{&job.Container.Environment, &job.Container.Entrypoint, &job.Container.Command} {
		*words = slices.Clone(*words)
		for i, word := range *words {
			(*words)[i] = pattern.ReplaceAllLiteralString(word, "127.0.0.1")
		}
	}
	return job
}

func databasesOf(active, spec state.Spec) (all []database) {
	for _, name := range active.BackedUp() {
		b := active.BackupOf(name)
		s, managed := spec.Services[name]
		external, _ := spec.ExternalDatabase(name)
		db := database{name: name}
		switch {
		case b.Engine != "postgres":
			continue
		case managed:
			db.copy = s
			db.names = []string{state.Unqualify(s.Project, name)}
			db.newImage = s.Container.Image != active.Services[name].Container.Image
			for _, a := range s.Container.Networks {
				db.names = append(db.names, a.Aliases...)
			}
			// Docker's DNS also resolves a container's hostname.
			if hostname := s.Container.Settings.Hostname; hostname != "" {
				db.names = append(db.names, hostname)
			}
		case external.Name != "":
			address := url.URL{Host: external.Address}
			was, _ := active.ExternalDatabase(name)
			// The copy has no network, and its backup may lack the passwords.
			db.copy.Container.Environment = []string{"PGPORT=" + address.Port(), "POSTGRES_HOST_AUTH_METHOD=trust"}
			db.copy.Container.Image = external.Login.Image
			db.names = []string{address.Hostname()}
			db.newImage = external.Login.Image != was.Login.Image
		default:
			continue
		}
		slices.Sort(db.names)
		db.names = slices.Compact(db.names)
		db.copy.Name, db.copy.Backup, db.copy.Container = name, b, unprivileged(db.copy.Container)
		all = append(all, db)
	}
	return all
}

// deployed returns the active spec with the jobs that production has run. A job that an open release
// has not completed is the subject of a rehearsal, so it must not run as the control.
func deployed(c state.Cluster) state.Spec {
	spec := c.Spec
	spec.Services = maps.Clone(spec.Services)
	good, _ := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	for name, s := range c.Spec.Services {
		// A release also ends without its job if an operator has stopped the job.
		scale, _ := c.Scales.Get(name)
		if (c.Rollout.Revision == 0 && !scale.Stopped()) || !migrates(s) || c.Completed(name) {
			continue
		}
		if spec.Services[name] = good.Spec.Services[name]; c.Rollout.Revision == 0 || !migrates(spec.Services[name]) {
			delete(spec.Services, name)
		}
	}
	return spec
}

func migrates(s state.Service) bool { return s.Once() && !s.Scheduled() && s.Replicas > 0 }

// assign maps each database to the jobs that use it, with dependencies first. The key "" has the other jobs.
func assign(spec state.Spec, databases []database) map[string][]state.Service {
	jobs := map[string][]state.Service{}
	for _, name := range dependenciesFirst(spec, slices.Sorted(maps.Keys(spec.Services))) {
		if s := spec.Services[name]; migrates(s) {
			db := databaseOf(spec, s, databases)
			jobs[db] = append(jobs[db], s)
		}
	}
	if len(databases) == 1 && len(jobs[databases[0].name]) == 0 {
		// The address is then in the image.
		return map[string][]state.Service{databases[0].name: jobs[""]}
	}
	return jobs
}

// databaseOf returns the database that a job depends on directly, or names in its settings, or depends on indirectly.
func databaseOf(spec state.Spec, job state.Service, databases []database) string {
	settings := slices.Concat(job.Container.Environment, job.Container.Entrypoint, job.Container.Command)
	for _, uses := range []func(database) bool{
		func(db database) bool {
			return slices.ContainsFunc(job.DependsOn, func(d state.Dependency) bool { return d.Service == db.name })
		},
		func(db database) bool {
			return slices.ContainsFunc(db.names, func(name string) bool {
				asHost := regexp.MustCompile(`(^|[=@\s'"]|//)` + regexp.QuoteMeta(name) + `($|[:/\s;'"])`)
				return slices.ContainsFunc(settings, asHost.MatchString)
			})
		},
		func(db database) bool { return slices.Contains(dependenciesFirst(spec, []string{job.Name}), db.name) },
	} {
		if at := slices.IndexFunc(databases, uses); at >= 0 {
			return databases[at].name
		}
	}
	return ""
}

// dependenciesFirst returns some services and all that they depend on, each after its dependencies.
func dependenciesFirst(spec state.Spec, names []string) (ordered []string) {
	seen := map[string]bool{}
	var visit func(name string)
	visit = func(name string) {
		if seen[name] {
			return
		}
		seen[name] = true
		for _, d := range spec.Services[name].DependsOn {
			visit(d.Service)
		}
		ordered = append(ordered, name)
	}
	for _, name := range names {
		visit(name)
	}
	return ordered
}

// source returns the newest dump of a database, and the host that restores it.
func source(c state.Cluster, service string, spare plan.SpareDisk) (newest state.BackupRecord, host string, err error) {
	for b := range c.BackupsOf(service) {
		if b.Engine == "postgres" && !b.Unavailable() {
			newest = b
		}
	}
	if newest.ID == "" {
		return newest, "", fmt.Errorf("%s has no dump to rehearse on; run supervisord backup now %[1]s", service)
	}
	if host = plan.Reader(c, newest); host == "" {
		return newest, "", fmt.Errorf("backup %s is stored only on host %s, which is lost", newest.ID, newest.Host)
	}
	// If no host seems to have the space, the restore's own check decides.
	if roomy := spare.AfterCopies(c).TestHost(c, newest, host, plan.TestFootprint(c, newest)); roomy != "" {
		host = roomy
	}
	return newest, host, nil
}

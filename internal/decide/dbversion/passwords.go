package dbversion

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// The images of these servers create their accounts from variables, but only on empty storage. A changed
// password is therefore accepted only once the running server accepts it.

// Try runs a command with an input in an instance, and returns its exit code.
type Try func(instance string, argv []string, input string) (code int, err error)

// account describes the variables of one account. The first of each list that is set applies.
type account struct {
	users, passwords []string
	// user is the name if none of users is set.
	user string
	// unless lists variables that make the image ignore the password.
	unless []string
	// login is a script that logs in as $1 on port $2, if that is set, with the password in $password.
	login string
	// change is the statement or command that sets the password of the user %[1]s.
	change string
}

// codeDenied is the exit code of a login script whose password the server has rejected.
const codeDenied = 77

// loginScript precedes each account.login. $3 and $4 name the files with the password and the user, if only the
// container can read those. attempt runs a client, and exits if that fails.
const loginScript = `password=$(cat ${3:+"$3"}) && [ -n "$password" ] || exit 1
[ -z "$4" ] || { user=$(cat "$4") && set -- "$user" "$2"; } || exit 1
attempt() {
	denial=$1; shift
	out=$(LC_ALL=C "$@" 2>&1) && return
	case $out in *"$denial"*) exit 77;; esac
	exit 1
}
`

// The scripts connect to the container's own address, because the images trust the loopback address.
const (
	postgresLogin = `for bin in /usr/lib/postgresql/*/bin; do PATH=$PATH:$bin; done
export PGPASSWORD="$password"; unset PGHOSTADDR
attempt 'password authentication failed' psql -Xw -h "$HOSTNAME" ${2:+-p "$2"} -U "$1" -d template1 -c ''`
	mysqlClient = `client=mysql; command -v mariadb >/dev/null && client=mariadb
export MYSQL_PWD="$password"; unset MYSQL_HOST MARIADB_HOST
`
	mysqlLogin = mysqlClient + `attempt 'ERROR 1045' $client --no-defaults --protocol=tcp -h "$HOSTNAME" ${2:+-P "$2"} -u "$1" -e 'DO 1'`
	// Backups log in on the socket, and the images add an account for other hosts.
	mysqlRootLogin = mysqlClient + `attempt 'ERROR 1045' $client -u "$1" -e 'DO 1'
[ "${MARIADB_ROOT_HOST:-${MYSQL_ROOT_HOST:-%}}" = % ] || exit 0
` + mysqlLogin
	mongoLogin = `export SVD_USER="$1" SVD_PASSWORD="$password"
attempt 'Authentication failed' mongosh --quiet --eval 'db.getSiblingDB("admin").auth(process.env.SVD_USER, process.env.SVD_PASSWORD)'`
	rabbitLogin = `printf '%s\n' "$password" | attempt 'failed to authenticate' rabbitmqctl authenticate_user "$1"`
)

// accountsOf returns the accounts that a service's image creates.
func accountsOf(s state.Service) []account {
	engine := ""
	if s.Database != nil {
		engine = s.Database.Engine
	} else if s.Backup != nil {
		engine = s.Backup.Engine
	}
	const alterRole = `ALTER ROLE "%[1]s" PASSWORD 'NEW_PASSWORD';`
	switch image := cmp.Or(s.Container.Named, s.Container.Image); {
	case engine == "postgres":
		return []account{{
			users: []string{"POSTGRES_USER", "POSTGRESQL_USERNAME", "POSTGRESQL_USER", "POSTGRES_USERNAME"}, user: "postgres",
			passwords: []string{"POSTGRES_PASSWORD", "POSTGRESQL_PASSWORD"}, login: postgresLogin, change: alterRole,
		}, {
			user: "postgres", passwords: []string{"POSTGRESQL_POSTGRES_PASSWORD", "POSTGRES_POSTGRES_PASSWORD"}, login: postgresLogin, change: alterRole,
		}}
	case engine == "mysql", engine == "mariadb":
		return []account{{
			users: []string{"MARIADB_ROOT_USER", "MYSQL_ROOT_USER"}, user: "root", passwords: []string{"MARIADB_ROOT_PASSWORD", "MYSQL_ROOT_PASSWORD"},
			unless: []string{"MARIADB_RANDOM_ROOT_PASSWORD", "MYSQL_RANDOM_ROOT_PASSWORD"}, login: mysqlRootLogin,
			change: `ALTER USER IF EXISTS '%[1]s'@'localhost' IDENTIFIED BY 'NEW_PASSWORD', '%[1]s'@'%%' IDENTIFIED BY 'NEW_PASSWORD';`,
		}, {
			users: []string{"MARIADB_USER", "MYSQL_USER"}, passwords: []string{"MARIADB_PASSWORD", "MYSQL_PASSWORD"},
			login: mysqlLogin, change: `ALTER USER '%[1]s'@'%%' IDENTIFIED BY 'NEW_PASSWORD';`,
		}}
	case strings.Contains(image, "mongo"):
		return []account{{
			users: []string{"MONGO_INITDB_ROOT_USERNAME"}, passwords: []string{"MONGO_INITDB_ROOT_PASSWORD"},
			login: mongoLogin, change: `db.getSiblingDB("admin").changeUserPassword("%[1]s", passwordPrompt())`,
		}}
	case strings.Contains(image, "rabbitmq"):
		return []account{{
			users: []string{"RABBITMQ_DEFAULT_USER"}, user: "guest", passwords: []string{"RABBITMQ_DEFAULT_PASS"},
			login: rabbitLogin, change: "rabbitmqctl change_password %[1]s",
		}}
	}
	return nil
}

// secret is the value of a variable. If the variable names a file that the revision does not store, it is that file
// and the storage that it comes from.
type secret struct{ text, file, origin string }

// setting returns the first of the variables that is set, directly or through a file, and its value.
func (d definition) setting(names []string) (name string, value secret) {
	for _, name := range names {
		if text := d.variable(name); text != "" {
			return name, secret{text: text}
		}
		file := d.variable(name + "_FILE")
		if file == "" {
			continue
		}
		file = path.Clean(file)
		if text := d.file(file); text != "" {
			return name + "_FILE", secret{text: strings.TrimRight(text, "\n")}
		}
		return name + "_FILE", secret{file: file, origin: d.origin(file)}
	}
	return "", secret{}
}

// origin returns where a container's file is stored, or "" if no mount has the file.
func (d definition) origin(file string) (origin string) {
	longest := 0
	for _, m := range d.service.Container.Mounts {
		if rest, mounted := below(file, m.Target); mounted && len(m.Target) > longest {
			origin, longest = path.Join(m.Source, m.Subpath, rest), len(m.Target)
		}
	}
	return origin
}

// credentials are an account's values in one definition. variable is the source of the password.
type credentials struct {
	user, password secret
	variable       string
}

func (a account) in(d definition) (c credentials) {
	if _, ignored := d.setting(a.unless); ignored != (secret{}) {
		return c
	}
	c.variable, c.password = d.setting(a.passwords)
	_, user := d.setting(a.users)
	c.user = cmp.Or(user, secret{text: a.user})
	return c
}

// name returns the user for messages.
func (c credentials) name() string { return cmp.Or(c.user.text, "USER") }

// configured is an account that a server has created, with its credentials in the active and in the next definition.
type configured struct {
	account
	service state.Service
	was, is credentials
}

func (l configured) changes() bool { return l.is.user != l.was.user || l.is.password != l.was.password }

// configuredAccounts returns the accounts that next configures for servers that have data.
func configuredAccounts(c state.Cluster, next state.Spec) (all []configured) {
	next = c.WithStorage(next)
	for _, name := range slices.Sorted(maps.Keys(next.Services)) {
		s := next.Services[name]
		active, exists := c.Spec.Services[name]
		if !exists || s.Once() || !keepsAccounts(c, next, s) {
			continue
		}
		for _, a := range accountsOf(s) {
			l := configured{account: a, service: s, was: a.in(definition{active, c.Spec.Inputs}), is: a.in(definition{s, next.Inputs})}
			if l.is.user != (secret{}) && l.is.password != (secret{}) {
				all = append(all, l)
			}
		}
	}
	return all
}

// CheckPasswords returns an *Error if next gives a server that has data a password that the server does not accept.
func CheckPasswords(c state.Cluster, next state.Spec, try Try) error {
	for _, l := range configuredAccounts(c, next) {
		if l.service.Hash == c.Spec.Services[l.service.Name].Hash || !l.changes() {
			continue
		}
		if e := l.check(c, try); e != nil {
			if l.is.user != l.was.user {
				e.step = "create the account " + l.is.name() + " if it is missing, and " + e.step
			}
			return e
		}
	}
	return nil
}

// CheckPasswordFiles returns an *Error if a server rejects the password in a file that next keeps using. It checks
// the files that revisions do not store, because those change without notice.
func CheckPasswordFiles(c state.Cluster, next state.Spec, try Try) error {
	for _, l := range configuredAccounts(c, next) {
		if l.changes() || l.is.password.file == "" {
			continue
		}
		// A server that cannot be checked must not block unrelated deploys.
		if code, err := l.attempt(c, try); err == nil && code == codeDenied {
			return l.rejection("the server rejects the password of " + l.is.name() + " that is now in " + l.is.password.file)
		}
	}
	return nil
}

// keepsAccounts reports whether a definition starts on data that its server has initialized.
func keepsAccounts(c state.Cluster, next state.Spec, s state.Service) bool {
	data := next.DatabaseStorage(s.Name)
	for _, m := range next.DataOf(s.Name) {
		if _, inside := below(m.Target, "/var/lib/rabbitmq"); inside {
			data = append(data, m)
		}
	}
	for record := range c.Storage.Values() {
		mounted := slices.ContainsFunc(data, func(m state.Mount) bool { return sameStorage(m, record.Mount()) })
		// The host records Served a moment after the first instance is ready.
		if record.Service == s.Name && mounted && (record.Served || (record.Current() && c.Working(s.Name) > 0)) {
			return true
		}
	}
	return false
}

func (l configured) rejection(reason string) *Error {
	return &Error{
		service: l.service.Name, variable: l.is.variable, reason: reason,
		step: fmt.Sprintf("run this in %s with the new password: ", l.service.Name) + fmt.Sprintf(l.change, l.is.name()),
	}
}

// check logs in to the running server with the credentials of the next definition.
func (l configured) check(c state.Cluster, try Try) *Error {
	switch code, err := l.attempt(c, try); {
	case err == nil && code == 0:
		return nil
	case err == nil && code == codeDenied:
		return l.rejection("the server rejects the new password of " + l.is.name())
	case hasServed(c, l.service):
		// A rollback may be the repair of a server that cannot be checked.
		return nil
	case err != nil:
		return l.rejection("the new password cannot be checked: " + err.Error())
	default:
		return l.rejection(fmt.Sprintf("the new password cannot be checked: the client has exited with code %d", code))
	}
}

func (l configured) attempt(c state.Cluster, try Try) (code int, err error) {
	active := definition{service: c.Spec.Services[l.service.Name]}
	for _, s := range []secret{l.is.password, l.is.user} {
		if s.file != "" && active.origin(s.file) != s.origin {
			return 0, fmt.Errorf("the running container does not have the new %s; list the file under secrets instead of mounting it", s.file)
		}
	}
	port := ""
	if db := active.service.Database; db != nil {
		port = strconv.Itoa(db.Port)
	}
	for i := range c.Replicas(l.service.Name) {
		if i.Active() && i.Container != "" && !c.OnLostHost(i) {
			argv := []string{"sh", "-c", loginScript + l.login, "sh", l.is.user.text, port, l.is.password.file, l.is.user.file}
			return try(i.ID, argv, l.is.password.text)
		}
	}
	return 0, fmt.Errorf("%s is not running", l.service.Name)
}

// hasServed reports whether a healthy revision has had a definition.
func hasServed(c state.Cluster, s state.Service) bool {
	for r := range c.Releases.Values() {
		if r.State == state.ReleaseHealthy && c.WithStorage(r.Spec).Services[s.Name].Hash == s.Hash {
			return true
		}
	}
	return false
}

package project

import (
	"cmp"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/supervisor/compose"
	"github.com/supervisord/supervisord/supervisor/state"
)

var (
	// databaseURL matches the hosts and the database in the URL of a database or a queue.
	databaseURL = regexp.MustCompile(`(?i)\b(?:postgres(?:ql)?|postgis|pgsql|mysql2?|mariadb|rediss?|valkeys?|mongodb|amqps?|nats|kafka|` +
		`clickhouse|sqlserver|mssql|memcached|cockroachdb)(?:\+\w+)?://(?:[^\s,]*@)?([^/?\s"';]+)(?:/([\w-]*))?`)
	// hostVariable matches a name such as DB_HOST, and the prefix that its siblings have.
	hostVariable = regexp.MustCompile(`(?i)^((?:.*_)?(?:db|database|pg|postgres|postgresql|mysql|mariadb|redis|mongo|mongodb)_*)host(?:name)?$`)
	// hostKeyword and nameKeyword match the parts of a connection string that is not a URL.
	hostKeyword = regexp.MustCompile(`(?i)(?:^|[\s;:])(?:host|server)=([^\s;]+)`)
	nameKeyword = regexp.MustCompile(`(?i)(?:^|[\s;:])(?:dbname|database)=([^\s;]+)`)
)

// anyDatabase stands for all databases of a server.
const anyDatabase = "*"

// endpoint is a database outside of the project, and the variable or service that names it.
type endpoint struct{ name, host, port, database string }

// id is equal for two endpoints that have the same data. Another database on the same server is
// separate. A named database is the same through a connection pooler's port.
func (e endpoint) id() string {
	if strings.Trim(e.database, "0123456789") != "" {
		return e.host + "/" + e.database
	}
	if slices.Contains([]string{"3306", "4222", "5432", "5672", "6379", "9092", "11211", "27017"}, e.port) {
		e.port = ""
	}
	return e.host + ":" + e.port + "/" + strings.TrimLeft(e.database, "0")
}

func newEndpoint(name, address, port, database string) endpoint {
	if host, own, err := net.SplitHostPort(address); err == nil {
		address, port = host, own
	}
	return endpoint{name, strings.ToLower(strings.Trim(address, "[].")), port, database}
}

// endpointsOf returns the external databases that a spec's containers are told to connect to.
func endpointsOf(spec state.Spec) (all []endpoint) {
	own := map[string]bool{"": true}
	// The usual names of services are often left in settings that nothing uses.
	for name := range strings.FieldsSeq("localhost db database postgres pgsql mysql mariadb redis valkey cache memcached mongo mongodb rabbitmq") {
		own[name] = true
	}
	for _, s := range spec.Services {
		own[s.LocalName()], own["tasks."+s.LocalName()], own[state.ReadOnlyName(s.LocalName())] = true, true, true
		for _, a := range s.Container.Networks {
			for _, alias := range a.Aliases {
				own[strings.ToLower(alias)] = true
			}
		}
		env := map[string]string{"the command of " + s.LocalName(): strings.Join(slices.Concat(s.Container.Entrypoint, s.Container.Command), " ")}
		for _, pair := range s.Container.Environment {
			name, value, _ := strings.Cut(pair, "=")
			env[name] = value
		}
		all = append(all, endpointsIn(env)...)
	}
	if spec.Inputs != nil {
		for _, f := range spec.Inputs.Files {
			if isEnvFile(f) && f.Kind != state.InputEnv {
				all = append(all, endpointsIn(compose.EnvFileValues(f.Data))...)
			} else if f.Kind == state.InputSecret {
				all = append(all, endpointsIn(map[string]string{f.Name: string(f.Data)})...)
			}
		}
	}
	return slices.DeleteFunc(all, func(e endpoint) bool {
		ip, err := netip.ParseAddr(e.host)
		return own[e.host] || strings.ContainsAny(e.host, "/$%{") || err == nil && (ip.IsLoopback() || ip.IsUnspecified())
	})
}

func endpointsIn(env map[string]string) (all []endpoint) {
	for name, value := range env {
		for _, m := range databaseURL.FindAllStringSubmatch(value, -1) {
			for address := range strings.SplitSeq(m[1], ",") {
				all = append(all, newEndpoint(name, address, "", m[2]))
			}
		}
		if host, database := hostKeyword.FindStringSubmatch(value), nameKeyword.FindStringSubmatch(value); host != nil && database != nil {
			all = append(all, newEndpoint(name, host[1], "", database[1]))
		}
		if m := hostVariable.FindStringSubmatch(name); m != nil && !strings.Contains(value, "://") {
			sibling := func(suffix string) string { return env[m[1]+suffix] }
			all = append(all, newEndpoint(name, value, sibling("PORT"), cmp.Or(sibling("NAME"), sibling("DATABASE"), sibling("DB"))))
		}
	}
	return all
}

// ownedEndpoints returns the external databases of a permanent project. A server in x-supervisor.databases
// counts as a whole, unless the containers' settings show which of its databases the project uses.
func ownedEndpoints(spec state.Spec) []endpoint {
	all := endpointsOf(spec)
	for _, d := range spec.Databases {
		server := newEndpoint(d.Name, d.Address, "", anyDatabase)
		if !slices.ContainsFunc(all, func(e endpoint) bool { return e.host == server.host }) {
			all = append(all, server)
		}
	}
	return all
}

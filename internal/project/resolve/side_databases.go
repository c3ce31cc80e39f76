package resolve

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

var (
	// databaseURL matches the hosts and the database in the URL of a database or a queue.
	databaseURL = regexp.MustCompile(`(?i)\b(?:postgres(?:ql)?|postgis|pgsql|mysql2?|mariadb|rediss?|valkeys?|mongodb|amqps?|nats|kafka|` +
		`clickhouse|sqlserver|mssql|memcached|cockroachdb)(?:\+\w+)?://(?:[^\s,]*@)?([^/?\s"';]+)(?:/([\w-]*))?`)
	// hostVariable matches a name such as DB_HOST, and the prefix that its siblings have.
	hostVariable = regexp.MustCompile(`(?i)^((?:.*_)?(?:db|database|pg|postgres|postgresql|mysql|mariadb|redis|mongo|mongodb|` +
		`rabbitmq|amqp|kafka|nats)_*)(?:host|hosts|hostname|server|addr|address|brokers)$`)
	// driverAddress matches the server and the database in the Go driver's form for MySQL.
	driverAddress = regexp.MustCompile(`@tcp\(([^)]+)\)/([\w-]*)`)
	// anyAddress matches a host with a port.
	anyAddress = regexp.MustCompile(`[\w.-]+:\d+\b`)
	// hostKeyword and nameKeyword match the parts of a connection string that is not a URL.
	hostKeyword = regexp.MustCompile(`(?i)(?:^|[\s;:])(?:host|server)=([^\s;]+)`)
	nameKeyword = regexp.MustCompile(`(?i)(?:^|[\s;:])(?:dbname|database)=([^\s;]+)`)
)

// anyDatabase stands for all databases of a server. A permanent project has unknownDatabase on each of its servers,
// which a preview has if its settings name the server but no database.
const anyDatabase, unknownDatabase = "*", "?"

// endpoint is a database outside of the project, and the variable or service that names it.
type endpoint struct {
	name, host, port, database string
	// databaseVariable is set if a separate variable, such as DB_NAME, names the database.
	databaseVariable string
	// mention is set for an address that is not part of a client's settings, as in a command that waits for a port.
	mention bool
}

// isRedis reports whether the server seems to have numbered databases, of which clients use 0 by default.
func (e endpoint) isRedis() bool {
	numbered := e.database != "" && strings.Trim(e.database, "0123456789") == ""
	return numbered || e.port == "6379" || strings.Contains(strings.ToUpper(e.name), "REDIS")
}

// isServerOf reports whether e only names the server on which other selects a database.
func (e endpoint) isServerOf(other endpoint) bool {
	onlyServer := e.database == unknownDatabase && (e.mention || !e.isRedis())
	samePort := e.port == other.port || e.port == "" || other.port == ""
	sameServer := e.host == other.host && samePort && e.isRedis() == other.isRedis()
	return onlyServer && sameServer && other.database != unknownDatabase
}

// id is equal for two endpoints that have the same data. Another database on the same server is
// separate. A named database is the same through a connection pooler's port.
func (e endpoint) id() string {
	if strings.Trim(e.database, "0123456789"+unknownDatabase) != "" {
		return e.host + "/" + e.database
	}
	if slices.Contains([]string{"3306", "4222", "5432", "5672", "6379", "9092", "11211", "27017"}, e.port) {
		e.port = ""
	}
	return e.host + ":" + e.port + "/" + strings.TrimLeft(e.database, "0")
}

func newEndpoint(name, address, port, database string) endpoint {
	if host, own, err := net.SplitHostPort(address); err == nil {
		address = host
		port = own
	}
	return endpoint{name: name, host: strings.ToLower(strings.Trim(address, "[]. ")), port: port, database: database}
}

// endpointsOf returns the external databases in the settings of a spec's containers. If mentions is set,
// every other host with a port counts as a server.
func endpointsOf(spec state.Spec, mentions bool) (all []endpoint) {
	own := map[string]bool{"": true, "localhost": true}
	mapped := map[string]string{}
	joinsOthers := false
	for _, n := range spec.Networks {
		joinsOthers = joinsOthers || n.External
	}
	for _, s := range spec.Services {
		own[s.LocalName()], own["tasks."+s.LocalName()], own[state.ReadOnlyName(s.LocalName())] = true, true, true
		for _, a := range s.Container.Networks {
			for _, alias := range a.Aliases {
				own[strings.ToLower(alias)] = true
			}
		}
		for _, pair := range s.Container.ExtraHosts {
			name, address, _ := strings.Cut(pair, ":")
			mapped[strings.ToLower(name)] = strings.Trim(address, "[]")
		}
		env := map[string]string{"the command of " + s.LocalName(): strings.Join(slices.Concat(s.Container.Entrypoint, s.Container.Command), " ")}
		for _, pair := range s.Container.Environment {
			name, value, _ := strings.Cut(pair, "=")
			env[name] = value
		}
		all = append(all, endpointsIn(env, mentions)...)
		for _, h := range slices.Concat(s.Container.PostStart, s.Container.PreStop) {
			// A hook inherits the container's variables, which may complete an address.
			inHook := maps.Clone(env)
			inHook["a hook of "+s.LocalName()] = strings.Join(h.Command, " ")
			for _, pair := range h.Environment {
				name, value, _ := strings.Cut(pair, "=")
				inHook[name] = value
			}
			all = append(all, endpointsIn(inHook, mentions)...)
		}
	}
	if spec.Inputs != nil {
		for _, f := range spec.Inputs.Files {
			if isEnvFile(f) && f.Kind != state.InputEnv {
				all = append(all, endpointsIn(compose.EnvFileValues(f.Data), mentions)...)
			} else if f.Kind == state.InputSecret {
				all = append(all, endpointsIn(map[string]string{f.Name: string(f.Data)}, false)...)
			}
		}
	}
	var external []endpoint
	for _, e := range all {
		address, isMapped := mapped[e.host]
		// Without a dot, a name is a service's or is left in settings that nothing uses, such as REDIS_HOST=redis.
		isService := own[e.host] || (!strings.ContainsAny(e.host, ".:") && !joinsOthers)
		e.host = cmp.Or(address, e.host)
		ip, err := netip.ParseAddr(e.host)
		mayBeRemote := err != nil || (!ip.IsLoopback() && !ip.IsUnspecified())
		if (isMapped || !isService) && !strings.ContainsAny(e.host, "/$%{") && mayBeRemote {
			external = append(external, e)
		}
	}
	return external
}

func endpointsIn(env map[string]string, mentions bool) (all []endpoint) {
	for name, value := range env {
		before := len(all)
		add := func(addresses, port, database string) {
			// SQL Server has the form tcp:HOST,PORT.
			for address := range strings.SplitSeq(strings.TrimPrefix(addresses, "tcp:"), ",") {
				all = append(all, newEndpoint(name, address, port, database))
			}
		}
		for _, m := range slices.Concat(databaseURL.FindAllStringSubmatch(value, -1), driverAddress.FindAllStringSubmatch(value, -1)) {
			add(m[1], "", m[2])
		}
		if host, database := hostKeyword.FindStringSubmatch(value), nameKeyword.FindStringSubmatch(value); host != nil && database != nil {
			server, _, _ := strings.Cut(host[1], ",")
			add(server, "", database[1])
		}
		if m := hostVariable.FindStringSubmatch(name); m != nil && !strings.Contains(value, "://") && len(all) == before {
			variable := databaseVariable(env, m[1])
			for _, database := range databasesOf(env, m[1], variable) {
				add(value, env[m[1]+"PORT"], database)
			}
			for n := before; n < len(all); n++ {
				all[n].databaseVariable = variable
			}
		}
		if mentions && len(all) == before {
			for _, address := range anyAddress.FindAllString(value, -1) {
				e := newEndpoint(name, address, "", unknownDatabase)
				e.mention = true
				all = append(all, e)
			}
		}
	}
	return all
}

// databaseVariable returns the variable with a prefix such as DB_ that names a database, or "".
func databaseVariable(env map[string]string, prefix string) string {
	for _, suffix := range []string{"NAME", "DATABASE", "DB", "VHOST"} {
		if env[prefix+suffix] != "" {
			return prefix + suffix
		}
	}
	return ""
}

// databasesOf returns the databases that a client may use on the host with a prefix. variable is the result of
// databaseVariable. Without one, the client may read any usual variable, as in DATABASE_HOST with POSTGRES_DB.
func databasesOf(env map[string]string, prefix, variable string) (all []string) {
	names := []string{variable}
	if variable == "" && (prefix == "DB_" || prefix == "DATABASE_") {
		names = strings.Fields("POSTGRES_DB PGDATABASE MYSQL_DATABASE MARIADB_DATABASE DB_NAME DB_DATABASE DATABASE_NAME")
	}
	for _, name := range names {
		if env[name] != "" {
			all = append(all, env[name])
		}
	}
	if len(all) == 0 {
		return []string{unknownDatabase}
	}
	return all
}

// usedEndpoints returns the external databases of a preview. A server counts only if the preview selects no database on it.
func usedEndpoints(spec state.Spec) []endpoint {
	all := endpointsOf(spec, true)
	return slices.DeleteFunc(slices.Clone(all), func(e endpoint) bool { return slices.ContainsFunc(all, e.isServerOf) })
}

// ownedEndpoints returns the external databases of a permanent project. A server in x-supervisor.databases
// counts as a whole, unless the containers' settings show which of its databases the project uses.
func ownedEndpoints(spec state.Spec) []endpoint {
	all := endpointsOf(spec, false)
	for _, d := range spec.Databases {
		server := newEndpoint(d.Name, d.Address, "", anyDatabase)
		if !slices.ContainsFunc(all, func(e endpoint) bool { return e.host == server.host }) {
			all = append(all, server)
		}
	}
	for n, e := range slices.Clone(all) {
		// Sharing DB_HOST shares the server, and only DB_NAME shares the database.
		all[n].name = cmp.Or(e.databaseVariable, e.name)
		if e.database == unknownDatabase {
			// A client of Redis then uses database 0.
			e.database = ""
		} else {
			e.database = unknownDatabase
		}
		all = append(all, e)
	}
	return all
}

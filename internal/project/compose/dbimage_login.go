package compose

import (
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// OpenDatabasePorts returns the container ports on which a known data store serves anyone, without a password or with its
// image's well-known one. A store with a custom configuration file counts as closed.
func OpenDatabasePorts(s state.Service) []uint32 {
	kind := baseName(s.Container.Image)
	if s.Database != nil {
		kind = s.Database.Engine
	}
	ports, isOpen := login(kind, s.Container)
	if !isOpen {
		return nil
	}
	return ports
}

// redisLogin matches the arguments that may give Redis a password.
var redisLogin = regexp.MustCompile(`--requirepass +[^\s-]|--aclfile|--user |\.conf\b`)

func login(kind string, c state.Container) (ports []uint32, isOpen bool) {
	s := settingsOf(c)
	switch kind {
	case "redis", "redis-stack", "keydb":
		// The official images ignore these variables.
		readsVariables := strings.Contains(c.Image, "bitnami") && s.has("REDIS_PASSWORD", "VALKEY_PASSWORD")
		return []uint32{6379}, !readsVariables && !slices.ContainsFunc(s, redisLogin.MatchString) && !redisLogin.MatchString(strings.Join(c.Command, " "))
	case "postgres":
		return []uint32{5432}, s.has("POSTGRES_HOST_AUTH_METHOD=trust")
	case "mysql":
		return []uint32{3306}, s.has("ALLOW_EMPTY_") && !s.has("MYSQL_ROOT_PASSWORD", "MARIADB_ROOT_PASSWORD")
	case "mongo":
		return []uint32{27017}, !s.has("MONGO_INITDB_ROOT_PASSWORD", "--auth", "--keyFile", ".conf", "--config")
	case "memcached":
		return []uint32{11211}, !s.has("-S", "-Y", "--enable-sasl", "--auth-file", "MEMCACHED_PASSWORD")
	case "rabbitmq":
		return []uint32{5672, 15672}, !s.has("RABBITMQ_DEFAULT_PASS", "RABBITMQ_PASSWORD", "/etc/rabbitmq")
	case "elasticsearch":
		return []uint32{9200}, s.has("xpack.security.enabled=false")
	case "opensearch":
		return []uint32{9200}, s.has("DISABLE_SECURITY_PLUGIN=true", "plugins.security.disabled=true")
	case "minio":
		return []uint32{9000, 9001}, !s.has("MINIO_ROOT_PASSWORD", "MINIO_SECRET_KEY", "MINIO_CONFIG_ENV_FILE")
	case "meilisearch":
		return []uint32{7700}, !s.has("MEILI_MASTER_KEY", "--master-key", ".toml")
	case "qdrant":
		return []uint32{6333, 6334}, !s.has("API_KEY", "/config")
	}
	return nil, false
}

// settings lists a container's arguments, the targets of its mounts and files, and its variables that are not empty.
type settings []string

func settingsOf(c state.Container) settings {
	all := slices.Concat(c.Entrypoint, c.Command)
	for _, pair := range c.Environment {
		if _, value, _ := strings.Cut(pair, "="); value != "" {
			all = append(all, pair)
		}
	}
	for _, m := range c.Mounts {
		all = append(all, m.Target)
	}
	for _, f := range c.Files {
		all = append(all, f.Path)
	}
	return all
}

func (s settings) has(texts ...string) bool {
	return slices.ContainsFunc(s, func(setting string) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(setting, text) })
	})
}

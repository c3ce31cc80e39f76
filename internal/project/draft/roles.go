package draft

import (
	"fmt"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// role is what a service does in a project.
type role int

const (
	application role = iota
	// A proxy runs a web server such as nginx. It may also serve a frontend.
	proxy
	// A store is a database, queue, search engine or object store.
	store
	// A tool is third-party software for operators or for other services.
	tool
	// A worker serves no requests.
	worker
)

// product returns a pattern that matches a name with one of the given words.
func product(words string) *regexp.Regexp {
	return regexp.MustCompile(`(?i)(^|[^a-z0-9])(` + strings.Join(strings.Fields(words), "|") + `)\d*($|[^a-z0-9])`)
}

var (
	storeWords = product(`postgres(ql)? postgis pgvector timescaledb pgbouncer mysql mariadb percona mssql sqlserver oracle cockroach(db)? mongo(db)? ferretdb
		redis valkey keydb dragonfly(db)? memcached clickhouse cassandra scylla(db)? couch(db|base) neo4j arangodb surrealdb influxdb questdb etcd consul vault
		elasticsearch opensearch solr meilisearch typesense qdrant weaviate milvus chroma(db)? minio seaweedfs garage rustfs localstack azurite
		rabbitmq kafka redpanda zookeeper nats activemq emqx mosquitto`)
	storeNames = regexp.MustCompile(`(?i)(^|[-_.])(db|database|cache|broker|s3)([-_.](prod|production|main|primary|replica|\d+))?$`)
	toolWords  = product(`prometheus grafana alertmanager loki promtail tempo jaeger zipkin otel cadvisor exporter kibana logstash filebeat fluentd netdata
		adminer pgadmin pgweb phpmyadmin mongo-express redis-commander redisinsight kafka-ui flower portainer watchtower dozzle uptime-kuma
		mailhog mailpit maildev keycloak ollama certbot acme-companion letsencrypt cloudflared ngrok coturn eureka`)
	proxyWords   = product(`nginx openresty caddy traefik haproxy envoy swag`)
	proxyNames   = regexp.MustCompile(`(?i)(^|[-_.])(proxy|webserver|ingress|lb|edge)($|[-_.])`)
	workerWords  = product(`workers? celery(worker|beat)? beat sidekiq resque rqworker dramatiq horizon queue consumer cron crond scheduler clock(work)? migrat(e|ions?|or) seed(er)? backups?`)
	workerStarts = regexp.MustCompile(`\b(celery|sidekiq|rqworker|clockwork|crond|queue:work|messenger:consume)\b|(^|-c )cp |run build$`)
	frontNames   = product(`front(end)? client web(app|site)? ui site www dashboard spa`)
	backNames    = product(`back(end)? api app(lication)? server gateway django rails laravel php web`)
)

// storePorts returns the default ports of data stores.
func storePorts() []uint32 {
	return []uint32{1433, 1521, 2379, 3306, 5432, 5672, 5984, 6333, 6379, 6432, 7474, 7687, 7700, 8123, 9042, 9092, 9200, 11211, 26257, 27017}
}

// otherProtocol reports whether a port is for UDP or is the usual port of a
// protocol such as SSH, SMTP, MQTT or VNC.
func otherProtocol(p state.Port) bool {
	return p.Protocol == "udp" || slices.Contains([]uint32{21, 22, 25, 53, 110, 143, 389, 465, 587, 993, 995, 1883, 1935, 3389, 5900, 8883}, p.Target)
}

// service is a service with what its build files reveal.
type service struct {
	state.Service
	role role
	// built is the final stage of the service's Dockerfile, if it has one.
	built stage
	// anonymous lists the paths of the anonymous volumes that may hold data.
	anonymous []string
}

// imageName returns an image's repository without its registry and tag.
func imageName(image string) string {
	name, _, _ := strings.Cut(image, "@")
	dir, base := path.Split(name)
	base, _, _ = strings.Cut(base, ":")
	return path.Join(path.Base(dir), base)
}

func (s service) command() string {
	return strings.Join(slices.Concat(s.Container.Entrypoint, s.Container.Command), " ")
}

func roleOf(s service) role {
	image := imageName(s.Container.Image)
	if s.built.found {
		// The name of a built image comes from the project.
		image = imageName(s.built.from)
	}
	// A name such as mongo-api is an application that uses a store.
	named := func(words *regexp.Regexp) bool {
		return words.MatchString(s.Name) && !backNames.MatchString(s.Name) && !frontNames.MatchString(s.Name)
	}
	namedProxy := proxyWords.MatchString(path.Base(image)) || proxyWords.MatchString(s.Name) || proxyNames.MatchString(s.Name) || (s.Name == "gateway" && s.port() == 80)
	scheduled := s.Job != nil && s.Job.Schedule != ""
	namedWorker := workerWords.MatchString(s.Name) && !s.publishes("80", "443")
	startsWorker := workerStarts.MatchString(s.command()) && len(s.Container.Ports) == 0
	switch {
	case s.Database != nil:
		return store
	case (toolWords.MatchString(path.Base(image)) && !proxyWords.MatchString(path.Base(image))) || named(toolWords):
		return tool
	case storeWords.MatchString(image) || named(storeWords) || storeNames.MatchString(s.Name) ||
		slices.ContainsFunc(s.Container.Ports, func(p state.Port) bool { return slices.Contains(storePorts(), p.Target) }):
		return store
	case s.Once() || scheduled || namedWorker || startsWorker:
		return worker
	case namedProxy || slices.ContainsFunc(s.Container.Mounts, func(m state.Mount) bool { return isProxyPath(m.Target) }):
		return proxy
	}
	return application
}

func loopback(p state.Port) bool {
	ip, err := netip.ParseAddr(p.HostIP)
	return err == nil && ip.IsLoopback()
}

// open returns the TCP ports that a service publishes to other hosts.
func (s service) open() []state.Port {
	return slices.DeleteFunc(slices.Clone(s.Container.Ports), func(p state.Port) bool { return loopback(p) || p.Protocol == "udp" })
}

func (s service) publishes(ports ...string) bool {
	return slices.ContainsFunc(s.open(), func(p state.Port) bool { return slices.Contains(ports, p.Published) })
}

// port returns the container port that receives a service's requests, or 0 if it
// is unknown. nginx terminates TLS, so HTTPS is the last choice.
func (s service) port() int {
	ports := slices.Concat(s.open(), s.Container.Ports)
	for _, fits := range []func(state.Port) bool{
		func(p state.Port) bool { return p.Published == "80" },
		func(p state.Port) bool { return p.Target == 80 },
		func(p state.Port) bool { return !isHTTPS(p) },
		func(p state.Port) bool { return p.Target != 443 },
	} {
		if i := slices.IndexFunc(ports, func(p state.Port) bool { return !otherProtocol(p) && fits(p) }); i >= 0 {
			return int(ports[i].Target)
		}
	}
	for _, text := range slices.Concat(s.Container.Expose, s.built.expose) {
		if n, err := strconv.Atoi(strings.TrimSuffix(text, "/tcp")); err == nil && n != 443 && !otherProtocol(state.Port{Target: uint32(n)}) {
			return n
		}
	}
	return 0
}

func isHTTPS(p state.Port) bool { return p.Published == "443" || p.Target == 443 }

func (s service) dependsOn(other service) bool {
	return slices.ContainsFunc(s.DependsOn, func(d state.Dependency) bool { return d.Service == other.Name })
}

// filter returns the services that satisfy keep.
func filter(all []service, keep func(service) bool) []service {
	return slices.DeleteFunc(slices.Clone(all), func(s service) bool { return !keep(s) })
}

func names(all []service) string {
	var out []string
	for _, s := range all {
		out = append(out, s.Name)
	}
	return strings.Join(out, ", ")
}

func (s service) serves() bool { return s.role == application || s.role == proxy }

// entry returns the service that clients connect to, or an error if the file
// does not show which one that is.
func entry(all []service) (service, error) {
	web := filter(all, service.serves)
	found := filter(web, func(s service) bool { return len(slices.DeleteFunc(s.open(), otherProtocol)) > 0 })
	local := filter(web, func(s service) bool { return len(s.open()) == 0 && slices.ContainsFunc(s.Container.Ports, loopback) })
	front := func(s service) bool { return s.role == proxy || frontNames.MatchString(s.Name) }
	if len(local) > 0 && (len(found) == 0 || (slices.ContainsFunc(local, front) && !slices.ContainsFunc(found, front))) {
		return service{}, fmt.Errorf("the ports of %s are published only on a loopback address, so they are private or behind a proxy on the host: to publish a service to all clients, specify it with --service", names(local))
	}
	if len(found) == 0 {
		found = filter(web, func(s service) bool { return s.port() != 0 })
	}
	for _, prefer := range []func(service) bool{
		func(s service) bool { return s.publishes("80", "443") },
		func(s service) bool { return s.role == proxy && !frontNames.MatchString(s.Name) },
		func(s service) bool { return frontNames.MatchString(s.Name) },
		func(s service) bool { return s.Name == "app" || strings.Contains(s.Name, "gateway") },
		func(s service) bool {
			return slices.ContainsFunc(found, s.dependsOn) && !slices.ContainsFunc(found, func(other service) bool { return other.dependsOn(s) })
		},
	} {
		if better := filter(found, prefer); len(better) > 0 {
			found = better
		}
	}
	switch len(found) {
	case 0:
		why := "every service looks like a data store, a tool or a worker"
		if len(web) > 0 {
			why = "no HTTP port is declared for " + names(web)
		}
		return service{}, fmt.Errorf("cannot identify the web service: specify it with --service and its port with --port (%s)", why)
	case 1:
		return found[0], nil
	}
	return service{}, fmt.Errorf("each of %s can be the web service: specify one with --service", names(found))
}

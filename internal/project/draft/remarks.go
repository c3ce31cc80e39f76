package draft

import (
	"bytes"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

// daemonDir is the directory in which the daemon resolves relative paths.
const daemonDir = "/etc/supervisord"

var (
	schedulerNames  = product(`(celery)?beat scheduler crond? clock(work)?`)
	schedulerStarts = regexp.MustCompile(`celery\b.*\s(beat|-B|--beat)\b|\b(clockwork|crond|supercronic|schedule:work)\b`)
)

// remark handles the settings of a service that behave differently in production.
func (c *conversion) remark(s service) {
	if (schedulerNames.MatchString(s.Name) && s.role == worker) || schedulerStarts.MatchString(s.command()) {
		order := []string{"services", s.Name, "deploy", "update_config", "order"}
		if !s.Once() && c.get(order...) == nil && c.get("services", s.Name, "x-schedule") == nil {
			c.set(scalar("stop-first"), order...)
			c.notef("%s looks like a scheduler, so a deploy stops the old instance first and two never overlap", s.Name)
		}
	}
	for _, m := range s.Container.Mounts {
		writableBind := m.Type == "bind" && !m.ReadOnly
		if writableBind && s.role != store && (m.Source == c.src.Options.Dir || sourcePath.MatchString(m.Target)) {
			c.notef("%s mounts the host directory %s: if that is source code for development, remove the mount", s.Name, m.Source)
		}
	}
	c.declareDatabase(s)
	if c.done[s.Name] || s.Ingress != nil {
		return
	}
	s = c.closePorts(s)
	open := slices.DeleteFunc(s.open(), func(p state.Port) bool { return p.Published == "" })
	switch {
	case len(open) == 0:
	case s.publishes("80"):
		c.actionf("%s publishes port 80, which nginx needs: remove the port, or change x-supervisor.nginx.listen", s.Name)
	case s.serves():
		c.notef("%s keeps host port %s, so it runs as a single instance: to scale it, replace the port with x-autoscale and, if clients connect to it, x-ingress with a hostname or paths", s.Name, open[0].Published)
	default:
		c.notef("%s is open to the network on port %s: remove its ports if only other services use it", s.Name, open[0].Published)
	}
}

// clientFacing matches the stores that browsers and devices connect to.
var clientFacing = product(`minio seaweedfs garage rustfs s3 mosquitto emqx meilisearch typesense couchdb`)

// closePorts binds the ports of a data store to the loopback address, and returns the service with those ports.
func (c *conversion) closePorts(s service) service {
	servesClients := clientFacing.MatchString(imageName(s.Container.Image)) || clientFacing.MatchString(s.Name)
	ports := slices.Clone(s.Container.Ports)
	var closed []string
	for n, p := range ports {
		isOpen := slices.Contains(compose.OpenDatabasePorts(s.Service), p.Target)
		isPrivate := s.role == store && !servesClients && !otherProtocol(p)
		if p.HostIP == "" && (isOpen || isPrivate) {
			closed = append(closed, portText(p))
			ports[n].HostIP = "127.0.0.1"
		}
	}
	if len(closed) > 0 {
		c.setPorts(s, ports)
		c.notef("%s publishes %s only on 127.0.0.1, because Docker's ports bypass the host's firewall: if other machines must connect, "+
			"write the address that they use", s.Name, strings.Join(closed, ", "))
	}
	s.Container.Ports = ports
	return s
}

// declareDatabase sets x-database for a database whose image is built. Only the Dockerfile shows what such an image is.
func (c *conversion) declareDatabase(s service) {
	engine := compose.ImageEngine(s.built.from)
	// A job or a backup script may be built on a database's image for its client.
	isServer := len(s.Container.Mounts) > 0 && !s.Once() && !workerWords.MatchString(s.Name)
	if engine == "" || !isServer || s.Database != nil || c.get("services", s.Name, "x-database") != nil {
		return
	}
	c.set(with(mapping(), "engine", scalar(engine)), "services", s.Name, "x-database")
	c.notef("%s is built from %s, so it is checked and stopped as a database: if it runs no server, set x-database to false", s.Name, s.built.from)
}

var sourcePath = regexp.MustCompile(`/(app|src|code|html)/?$`)

// remarkPaths lists the mounts that a deploy does not send, which the daemon will look for in
// another directory.
func (c *conversion) remarkPaths() {
	dir := c.src.Options.Dir
	if dir == "" || dir == daemonDir {
		return
	}
	var all []string
	for _, s := range c.services {
		if c.retired[s.Name] {
			continue
		}
		for _, m := range s.Container.Mounts {
			if m.Type != "bind" {
				continue
			}
			text, isFile := (disk{c.src.Options.FS}).read(m.Source)
			isDatabase := compose.HasDatabaseFileName(m.Source) || compose.HasDatabaseFileName(m.Target) || compose.HasDatabaseFileContent(m.Source, []byte(text))
			if !isFile || (isDatabase && !m.ReadOnly) {
				all = append(all, m.Source)
			}
		}
	}
	var relative []string
	for _, name := range all {
		if rel, err := filepath.Rel(dir, name); err == nil && filepath.IsLocal(rel) && !bytes.Contains(c.src.Text, []byte(name)) {
			relative = append(relative, rel)
		}
	}
	if slices.Sort(relative); len(relative) > 0 {
		c.actionf("the daemon resolves relative paths in %s, so copy these files and data there or write their full paths: %s", daemonDir, strings.Join(slices.Compact(relative), ", "))
	}
}

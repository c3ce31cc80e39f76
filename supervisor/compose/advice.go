package compose

import (
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/supervisor/state"
)

// This file warns about valid settings that may not do what the author expects.

// advise reports the warnings for one service.
func (b *builder) advise(p place, s state.Service, config types.ServiceConfig) {
	if config.ContainerName != "" {
		b.warn(p.child("container_name"), "containers are named after their service, such as backend-1; this name resolves to the service on its networks")
	}
	b.missingSources(p, config)
	b.warnIgnored(p, s, config)
	adviseCache(b, p.child("x-ingress", "static"), s)
	b.adviseProtocol(p.child("x-ingress"), s)
}

// adviseCache warns if an entire site is cached.
func adviseCache(b *builder, p place, s state.Service) {
	if s.Ingress == nil {
		return
	}
	for _, rule := range s.Ingress.Static {
		switch {
		case rule.Path == "/" && rule.IgnoreCookies:
			b.warn(p, "path / with ignore_cookies caches every page and serves one user's pages to others; list only paths that are the same for all users")
		case rule.Path == "/":
			b.warn(p, "path / caches every page requested without a cookie for "+rule.MaxAge.String()+"; list only paths that rarely change")
		}
	}
}

// missingSources warns about bind mount sources that do not exist.
func (b *builder) missingSources(p place, config types.ServiceConfig) {
	for _, v := range config.Volumes {
		if v.Type != types.VolumeTypeBind || !errors.Is(b.files.stat(v.Source), fs.ErrNotExist) {
			continue
		}
		text := "this host does not have " + quote(v.Source) + ": "
		switch {
		case v.Bind != nil && !bool(v.Bind.CreateHostPath):
			text += "the service starts only on hosts where it exists"
		case v.ReadOnly:
			text += "an empty directory will be created in its place when the service starts; create the file or directory first"
		default:
			text += "an empty directory will be created when the service starts"
		}
		b.warn(b.mountPath(p.child("volumes"), v), text)
	}
}

// advisePorts warns about published ports that conflict with nginx or suggest
// that the service belongs behind nginx.
func (b *builder) advisePorts(spec state.Spec) {
	var served bool
	for _, s := range spec.Services {
		served = served || s.IsPublic()
	}
	taken := []string{"80"}
	if len(spec.Nginx.Listen) > 0 {
		taken = nil
	}
	for _, l := range append(slices.Clone(spec.Nginx.Listen), spec.Nginx.ListenTLS...) {
		taken = append(taken, l[strings.LastIndex(l, ":")+1:])
	}
	for _, name := range b.serviceNames() {
		s := spec.Services[name]
		for _, port := range s.Container.Ports {
			at := b.portPath(place{"services", name, "ports"}, port)
			switch web := port.Published == "80" || port.Published == "443"; {
			case port.Protocol == "udp" || port.HostIP == "127.0.0.1":
			case served && slices.Contains(taken, port.Published):
				b.warn(at, "nginx already listens on port "+port.Published+" for x-ingress: remove this port, or change x-supervisor.nginx.listen")
			case !served && web:
				b.warn(at, "this service takes exclusive use of host port "+port.Published+": use x-ingress to have nginx balance requests across its instances")
			}
		}
	}
}

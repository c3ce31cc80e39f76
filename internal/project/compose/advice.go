package compose

import (
	"errors"
	"io/fs"
	"maps"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/internal/state"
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
		if rule.Path == "/" {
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

// advisePorts warns about published ports that suggest that the service belongs behind nginx.
func (b *builder) advisePorts(spec state.Spec) {
	if slices.ContainsFunc(slices.Collect(maps.Values(spec.Services)), state.Service.IsPublic) {
		return
	}
	for _, name := range b.serviceNames() {
		for _, port := range spec.Services[name].Container.Ports {
			isWeb := port.Published == "80" || port.Published == "443"
			if isWeb && port.Protocol != "udp" && port.HostIP != "127.0.0.1" {
				b.warn(b.portPath(place{"services", name, "ports"}, port),
					"this service takes exclusive use of host port "+port.Published+": use x-ingress to have nginx balance requests across its instances")
			}
		}
	}
}

package compose

import (
	"regexp"
	"slices"

	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/supervisor/state"
)

func readFastCGI(f *lbconfig.FastCGI) shape {
	return rules{closed: true, known: map[string]shape{
		"root":    into(&f.Root, readText),
		"index":   into(&f.Index, readText),
		"scripts": into(&f.Scripts, readStrings),
	}}.check
}

// fpmImage matches image names such as php:8-fpm and wordpress:fpm-alpine.
var fpmImage = regexp.MustCompile(`\bfpm\b`)

// fpmPort is the default port of php-fpm.
const fpmPort = 9000

// adviseProtocol warns if nginx would send HTTP requests to php-fpm, or let
// clients run any script.
func (b *builder) adviseProtocol(p place, s state.Service) {
	in := s.Ingress
	if in == nil {
		return
	}
	if slices.Contains(in.FastCGI.Scripts, "/") {
		b.warn(p.child("fastcgi", "scripts"), `"/" lets clients run every PHP file below root, including uploaded files; list only the directories that hold code`)
	}
	if in.Protocol == "" && in.Port == fpmPort && fpmImage.MatchString(s.Container.Image) {
		b.warn(p.child("port"), "php-fpm does not speak HTTP, so every request would fail: add protocol: fastcgi")
	}
}

package compose

import (
	"regexp"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func readFastCGI(f *lbconfig.FastCGI) shape {
	return rules{closed: true, known: table{
		"root": {
			read: into(&f.Root, readText), previews: true,
			doc: "document root inside the container (default `/var/www/html`)",
		},
		"index": {
			read: into(&f.Index, readText), previews: true,
			doc: "front controller, relative to `root` (default `index.php`)",
		},
		"scripts": {
			read: into(&f.Scripts, readStrings), previews: true,
			doc: "other scripts that clients may run, such as `/cron.php`, `/*.php` or `/wp-admin/` (default: none)",
		},
	}}.check
}

// fpmImage matches image names such as php:8-fpm and wordpress:fpm-alpine.
var fpmImage = regexp.MustCompile(`\bfpm\b`)

// fpmPort is the default port of php-fpm.
const fpmPort = 9000

// adviseProtocol rejects settings with which nginx would send HTTP requests to php-fpm, or let
// clients run any script.
func (b *builder) adviseProtocol(p place, s state.Service) {
	in := s.Ingress
	if in == nil {
		return
	}
	if slices.Contains(in.FastCGI.Scripts, "/") {
		b.path(p.child("fastcgi", "scripts"), `"/" would let clients run every PHP file below root, including uploaded files`,
			`"/*.php", and the directories that hold only code, such as /wp-admin/`)
	}
	if in.Port == fpmPort && fpmImage.MatchString(s.Container.Image) && !b.setsIngressKey(s.Name, "protocol") {
		b.path(p.child("port"), "php-fpm does not speak HTTP, so every request would fail", "protocol: fastcgi, or protocol: http if a web server has this port")
	}
}

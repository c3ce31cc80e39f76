package lbconfig

import (
	"bytes"
	"embed"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"time"
)

//go:embed templates
var templateFiles embed.FS

var templates = template.Must(template.New("").
	Funcs(template.FuncMap{
		"q": quote, "time": nginxTime, "in": in, "of": of, "lookalikes": lookalikes, "list": list,
		"lua": lua, "luaModules": luaModules,
		"holdInPlace": holdInPlace, "aliases": aliases, "trustedHeaders": trustedHeaders,
	}).
	ParseFS(templateFiles, "templates/*.tmpl"))

// Render returns the common file, one file per site and the MainFile, sorted by
// name. Errors come from Config.Validate.
//
// A site's file does not depend on other sites, and uses only variables of the
// common file whose names are stable across versions. An old site file
// therefore still works alongside new files.
func Render(c Config) ([]File, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	listeners := listenersOf(c)
	common, err := execute("common.tmpl", commonViewOf(c, listeners))
	if err != nil {
		return nil, err
	}
	files := []File{{Name: CommonFile, Data: common}}
	sites := indexSites(c.Sites)
	for _, site := range sortedSites(c.Sites) {
		view := viewOf(site, listeners, c).secured(site, c)
		if len(site.Ingress.Paths) > 0 {
			view.Within = sites.within(site)
		} else {
			view.Below = partsOf(site, sites, c, listeners)
		}
		data, err := execute("site.tmpl", view.withDomains(site, c))
		if err != nil {
			return nil, err
		}
		files = append(files, File{Name: SiteFile(site.Service), Data: indented(data), Service: site.Service})
	}
	last, err := execute("main.tmpl", c.Frontend.WithDefaults())
	if err != nil {
		return nil, err
	}
	return append(files, File{Name: MainFile, Data: last}), nil
}

func list(all ...int) []int { return all }

func execute(name string, view any) ([]byte, error) {
	var b bytes.Buffer
	if err := templates.ExecuteTemplate(&b, name, view); err != nil {
		return nil, fmt.Errorf("rendering %s: %w", name, err)
	}
	return b.Bytes(), nil
}

// listenAddresses normalizes validated addresses. A bare port also listens on
// IPv6 if the host supports it, while "*:80" is IPv4 only, as in nginx.
func listenAddresses(listen []string, ipv6 bool) []string {
	var all []string
	for _, l := range listen {
		addr, err := parseListen(l)
		if err != nil {
			continue
		}
		all = append(all, addr)
		if ipv6 && l == addr && !strings.Contains(addr, ":") {
			all = append(all, "[::]:"+addr)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// quote quotes any text as a single nginx word. The exception is a literal "$",
// which nginx cannot represent.
func quote(s string) string {
	plain := s != ""
	for _, r := range s {
		plain = plain && ((r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z') || (r >= '0' && r <= '9') || strings.ContainsRune("._*:/-[]", r))
	}
	if plain {
		return s
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(s) + `"`
}

// nginxTime formats a duration in nginx units. Fractions of a millisecond round
// up to avoid 0, which means "immediately" or "never".
func nginxTime(d time.Duration) string {
	if d%time.Second == 0 {
		return strconv.FormatInt(int64(d/time.Second), 10) + "s"
	}
	return strconv.FormatInt(int64((d+time.Millisecond-1)/time.Millisecond), 10) + "ms"
}

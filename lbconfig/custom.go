package lbconfig

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Text is the content of an operator-supplied file. It is part of the
// replicated state, so other hosts do not need the file.
type Text struct {
	// File is the file name as the operator wrote it, for messages.
	File string `json:"file"`
	Text string `json:"text"`
}

// Own holds the parts of a site that an operator supplies as files.
type Own struct {
	// Directives holds nginx directives for the site's server block.
	Directives Text `json:"directives,omitzero"`
	// ErrorPages maps a status to the HTML page that nginx serves if no
	// instance responds. Responses from instances are not replaced.
	ErrorPages map[int]Text `json:"error_pages,omitempty"`
	// Maintenance configures the site while it is closed.
	Maintenance Maintenance `json:"maintenance,omitzero"`
	Files       []Files     `json:"files,omitempty"`
}

// Maintenance configures the 503 page that a site serves while it is closed.
type Maintenance struct {
	Page Text `json:"page,omitzero"`
	// On closes the site.
	On bool `json:"on,omitempty"`
}

// MaxText is the maximum size of one file. Every host stores a copy for each
// revision.
const MaxText = 256 << 10

// PageStatuses returns the statuses that nginx generates if no instance
// responds.
func PageStatuses() []int { return []int{502, 503, 504} }

// defaultTexts is the default of Config.Texts, for a system nginx.
const defaultTexts = "/etc/nginx/supervisord.d/texts"

func (i Ingress) validateOwn(p *problems) {
	i.Directives.validate("nginx", p)
	i.Maintenance.Page.validate("maintenance.page", p)
	for _, status := range slices.Sorted(maps.Keys(i.ErrorPages)) {
		at := "error_pages." + strconv.Itoa(status)
		if !slices.Contains(PageStatuses(), status) {
			p.add(at, "%d is not a status that nginx generates: expected 502, 503 or 504", status)
		}
		i.ErrorPages[status].validate(at, p)
	}
	if i.Directives.Text != "" && len(i.Paths) > 0 {
		p.add("nginx", "cannot be combined with paths: set it on the service that serves the rest of the hostname")
	}
	i.validateFiles(p)
}

func (t Text) validate(field string, p *problems) {
	switch {
	case len(t.Text) > MaxText:
		p.add(field, "%s has %d KiB; at most %d", t.File, len(t.Text)>>10, MaxText>>10)
	case strings.ContainsRune(t.Text, 0):
		p.add(field, "%s is not a text file", t.File)
	}
}

// name returns the file name used in nginx's configuration. It is derived from
// the content, so a configuration identifies its exact inputs and an old
// configuration still works.
func (t Text) name(end string) string {
	if t.Text == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(t.Text))
	return hex.EncodeToString(sum[:16]) + end
}

const (
	directivesExt = ".conf"
	pageExt       = ".html"
	usersExt      = ".users"
)

// Texts returns the files, keyed by name, that must exist in Config.Texts
// before nginx reads the configuration.
func Texts(c Config) map[string]Text {
	all := map[string]Text{}
	add := func(t Text, end string) {
		if name := t.name(end); name != "" {
			all[name] = t
		}
	}
	for _, s := range c.Sites {
		own := s.Ingress.Own
		add(c.directivesOf(s), directivesExt)
		add(s.Ingress.Users, usersExt)
		add(own.Maintenance.Page, pageExt)
		for _, page := range own.ErrorPages {
			add(page, pageExt)
		}
	}
	return all
}

// page is the error page for a status. URI is internal and cannot be requested
// by clients.
type page struct {
	Status    int
	URI, File string
}

// ownView is the template view of Own.
type ownView struct {
	// Directives is the path of the included file.
	Directives string
	// RequestLog is Supplement.Requests if the directives configure a log.
	RequestLog string
	// CustomHeaders lists the request headers that the directives set for the entire site.
	CustomHeaders []string
	Pages         []page
	Files         []filesView
}

func viewOfOwn(s Site, id string, c Config) ownView {
	texts := cmp.Or(c.Texts, defaultTexts)
	own := s.Ingress.Own
	v := ownView{Files: viewsOfFiles(s, c), CustomHeaders: own.Directives.requestHeaders()}
	if name := c.directivesOf(s).name(directivesExt); name != "" {
		v.Directives = path.Join(texts, name)
		if own.Directives.LogsItself() {
			v.RequestLog = c.Supplement.Requests
		}
	}
	pages := maps.Clone(own.ErrorPages)
	if s.Closed && own.Maintenance.Page.Text != "" {
		pages = map[int]Text{503: own.Maintenance.Page}
	}
	for _, status := range slices.Sorted(maps.Keys(pages)) {
		if name := pages[status].name(pageExt); name != "" {
			v.Pages = append(v.Pages, page{status, "/.supervisord/" + strconv.Itoa(status) + "_" + id, path.Join(texts, name)})
		}
	}
	return v
}

// Page reports whether there is a page for status.
func (v ownView) Page(status int) bool {
	return slices.ContainsFunc(v.Pages, func(p page) bool { return p.Status == status })
}

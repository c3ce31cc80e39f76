package ui

import (
	"html/template"
	"net/http"
)

// This file serves the runbook for each problem, rendered from the text
// in docs.

// RunbookPath is the URL path of the runbook index. Each problem's runbook is under
// it.
const RunbookPath = "/runbooks"

// RunbookNames returns the names of all runbooks in document order.
func RunbookNames() []string {
	var all []string
	for _, b := range books("") {
		all = append(all, b.Name)
	}
	return all
}

// RegisterRunbooks adds the runbook pages to mux.
func RegisterRunbooks(mux *http.ServeMux) {
	mux.HandleFunc("GET "+RunbookPath, func(w http.ResponseWriter, _ *http.Request) {
		show(w, http.StatusOK, view{Title: "Runbooks", Root: "runbooks", Books: books("#")})
	})
	mux.HandleFunc("GET "+RunbookPath+"/{name}", func(w http.ResponseWriter, r *http.Request) {
		for _, b := range books("") {
			if b.Name == r.PathValue("name") {
				show(w, http.StatusOK, view{Title: b.Name, Root: "../runbooks", Books: []book{b}, Alone: true})
				return
			}
		}
		show(w, http.StatusNotFound, view{Title: "Runbook not found", Root: "../runbooks", Alone: true})
	})
}

// view is the template data. Root is a relative link to the index, so that it
// works if a proxy serves the daemon under a path prefix.
type view struct {
	Title, Root string
	Intro       []span
	Books       []book
	Alone       bool
}

var page = template.Must(template.New("page").Parse(`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>{{.Title}} · supervisord</title>
<style>
:root { color-scheme: light dark; font: 16px/1.5 system-ui, sans-serif }
body { max-width: 46rem; margin: 2rem auto; padding: 0 1rem }
code { font-size: .9em; overflow-wrap: anywhere }
nav { display: flex; flex-wrap: wrap; gap: 0 1rem }
pre { padding: .75rem; border: 1px solid #8886; border-radius: .3rem; overflow-x: auto }
</style>
{{if .Alone}}<p><a href="{{.Root}}">All runbooks</a></p>{{end}}
{{if ne (len .Books) 1}}<h1>{{.Title}}</h1>{{end}}
<p>{{template "text" .Intro}}</p>
{{if not .Alone}}<nav>{{range .Books}}<a href="#{{.Name}}">{{.Name}}</a> {{end}}</nav>{{end}}
{{range .Books}}
<section id="{{.Name}}">
{{if $.Alone}}<h1>{{.Name}}</h1>{{else}}<h2><a href="{{$.Root}}/{{.Name}}">{{.Name}}</a></h2>{{end}}
{{range .Parts}}{{if .Code}}<pre>{{.Code}}</pre>
{{else if .Numbered}}<ol>{{template "items" .Items}}</ol>
{{else if .Items}}<ul>{{template "items" .Items}}</ul>
{{else}}<p>{{template "text" .Text}}</p>
{{end}}{{end}}</section>
{{end}}
</html>
{{define "items"}}{{range .}}<li>{{template "text" .}}</li>{{end}}{{end}}
{{define "text"}}{{range .}}
{{- if .Code}}<code>{{.Text}}</code>
{{- else if .Strong}}<strong>{{.Text}}</strong>
{{- else if .Link}}<a href="{{.Link}}">{{.Text}}</a>
{{- else}}{{.Text}}{{end}}
{{- end}}{{end}}`))

func show(w http.ResponseWriter, status int, v view) {
	v.Intro = introduction()
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'")
	w.WriteHeader(status)
	// The client may have disconnected; there is nowhere to report the error.
	_ = page.Execute(w, v)
}

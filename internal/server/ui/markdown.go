package ui

import (
	"regexp"
	"strings"

	"github.com/supervisord/supervisord/docs"
)

// book is one runbook.
type book struct {
	Name  string
	Parts []part
}

// part is a paragraph, a list or a code block.
type part struct {
	Text     []span
	Items    [][]span
	Numbered bool
	Code     string
}

// span is a piece of a paragraph.
type span struct {
	Text         string
	Code, Strong bool
	// Link is the relative URL of another runbook.
	Link string
}

// books parses the runbook text. A link to another runbook becomes linkPrefix followed by
// that runbook's name.
func books(linkPrefix string) []book {
	var all []book
	for _, section := range strings.Split(docs.Runbooks, "\n## ")[1:] {
		name, text, _ := strings.Cut(section, "\n")
		all = append(all, book{name, parts(text, linkPrefix)})
	}
	return all
}

// introduction returns the paragraph below the title, which applies to every runbook.
func introduction() []span {
	_, text, _ := strings.Cut(docs.Runbooks, "\n\n")
	text, _, _ = strings.Cut(text, "\n\n")
	return spans(text, "")
}

var listMarker = regexp.MustCompile(`(?:^|\n)(?:-|\d+\.) `)

func parts(text, linkPrefix string) []part {
	var all []part
	for n, piece := range strings.Split(text, "```") {
		if n%2 == 1 {
			// The rest of the fence's line names the language.
			_, code, _ := strings.Cut(piece, "\n")
			all = append(all, part{Code: strings.TrimSpace(code)})
			continue
		}
		for paragraph := range strings.SplitSeq(strings.TrimSpace(piece), "\n\n") {
			if paragraph != "" {
				all = append(all, paragraphOrList(paragraph, linkPrefix))
			}
		}
	}
	return all
}

func paragraphOrList(text, linkPrefix string) part {
	items := listMarker.Split(text, -1)
	if items[0] != "" {
		return part{Text: spans(text, linkPrefix)}
	}
	list := part{Numbered: !strings.HasPrefix(text, "-")}
	for _, item := range items[1:] {
		list.Items = append(list.Items, spans(item, linkPrefix))
	}
	return list
}

// markup matches `code`, **strong text** and [a link](target).
var markup = regexp.MustCompile("`([^`]+)`" + `|\*\*([^*]+)\*\*|\[([^\]]+)\]\(([^)]+)\)`)

// spans splits text at its inline markup.
func spans(text, linkPrefix string) []span {
	text = strings.Join(strings.Fields(text), " ")
	var all []span
	for _, found := range markup.FindAllStringSubmatch(text, -1) {
		before, after, _ := strings.Cut(text, found[0])
		all = append(all, span{Text: before})
		text = after

		code := found[1]
		strong := found[2]
		label := found[3]
		target := found[4]
		file, anchor, _ := strings.Cut(target, "#")
		switch {
		case code != "":
			all = append(all, span{Text: code, Code: true})
		case strong != "":
			all = append(all, span{Text: strong, Strong: true})
		case file == "":
			all = append(all, span{Text: label, Link: linkPrefix + anchor})
		default:
			// The daemon does not serve the rest of the manual, so name the page.
			page := span{Text: "docs/" + file, Code: true}
			all = append(all, span{Text: label + " (see "}, page, span{Text: ")"})
		}
	}
	return append(all, span{Text: text})
}

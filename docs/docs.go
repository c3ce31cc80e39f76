// Package docs embeds the pages that the daemon serves.
package docs

import _ "embed"

// Runbooks has a section for each problem that explains what to do. It is
// Markdown limited to paragraphs, flat lists, code, strong text and links.
//
//go:embed runbooks.md
var Runbooks string

package lbconfig

import "strings"

// usualTypes has a media type and its extensions on each line. Browsers reject a module, a font or subtitles of
// another type, and the list that comes with nginx lacks many of these.
const usualTypes = `text/html html htm
text/css css
application/javascript js mjs cjs
application/json json map
application/ld+json jsonld
application/geo+json geojson
application/manifest+json webmanifest
application/wasm wasm
text/xml xml
application/xhtml+xml xhtml
application/xslt+xml xsl xslt
application/rss+xml rss
application/atom+xml atom
text/plain txt
text/markdown md
text/csv csv
text/calendar ics
text/vcard vcf
text/vtt vtt
image/png png
image/apng apng
image/jpeg jpg jpeg jfif
image/gif gif
image/webp webp
image/avif avif
image/heic heic
image/jxl jxl
image/svg+xml svg
image/x-icon ico
font/woff woff
font/woff2 woff2
font/ttf ttf
font/otf otf
audio/mpeg mp3
audio/aac aac
audio/flac flac
audio/ogg ogg oga opus
audio/wav wav
audio/webm weba
video/mp4 mp4
video/webm webm
video/ogg ogv
video/iso.segment m4s
application/vnd.apple.mpegurl m3u8
application/dash+xml mpd
model/gltf+json gltf
model/gltf-binary glb
model/vnd.usdz+zip usdz
application/pdf pdf
application/epub+zip epub
application/zip zip`

// UsualTypes maps the usual file extensions of the web, without a dot, to their media types.
func UsualTypes() map[string]string {
	types := map[string]string{}
	for line := range strings.Lines(usualTypes) {
		words := strings.Fields(line)
		for _, extension := range words[1:] {
			types[extension] = words[0]
		}
	}
	return types
}

// mediaType is a line of nginx's directive "types".
type mediaType struct{ Name, Extension string }

// missingTypes returns the types that the common file adds to the main file's.
func (s Supplement) missingTypes() (missing []mediaType) {
	usual := UsualTypes()
	for extension := range strings.FieldsSeq(s.Types) {
		if name, known := usual[extension]; known {
			missing = append(missing, mediaType{name, extension})
		}
	}
	return missing
}

package compose

import (
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// ownFiles reads the operator's files that a site refers to.
type ownFiles struct {
	files *files
	dir   string
	// volumes holds the compose file's volumes, or nil if they are unknown.
	volumes types.Volumes
	// dropsDirs is set for a declared preview, which ignores dir unless that is granted.
	dropsDirs bool
}

func ownFilesOf(b *builder) ownFiles {
	own := ownFiles{files: b.files, dir: b.dir, dropsDirs: b.side.Declared != nil}
	if b.project != nil {
		own.volumes = b.project.Volumes
	}
	return own
}

// text returns a shape that embeds a file's content in the spec, so that other
// hosts do not need the file.
func (o ownFiles) text(at *lbconfig.Text) shape {
	return func(r *report, p place, v *value) {
		file(r, p, v)
		if r.isBad(p) || r.used.exceeded {
			return
		}
		data, err := o.files.read(absolute(o.dir, v.text))
		switch {
		case err != nil:
			r.at(p, v, v.written()+": "+reason(err), "a file path relative to this file")
		case strings.TrimSpace(string(data)) == "":
			r.at(p, v, v.written()+" is empty", "a non-empty file")
		case r.spend(p, v.pos(), len(data)):
			*at = lbconfig.Text{File: v.text, Text: string(data)}
		}
	}
}

func (o ownFiles) pages(at *map[int]lbconfig.Text) shape {
	return func(r *report, p place, v *value) {
		all := map[int]*lbconfig.Text{}
		known := table{}
		causes := map[int]string{
			502: "an instance is unreachable or drops the connection", 503: "the site has no ready instance", 504: "an instance times out",
		}
		for _, status := range lbconfig.PageStatuses() {
			all[status] = &lbconfig.Text{}
			known[strconv.Itoa(status)] = row{read: o.text(all[status]), previews: true, doc: "error page for when " + causes[status]}
		}
		rules{closed: true, known: known}.check(r, p, v)
		*at = map[int]lbconfig.Text{}
		for status, text := range all {
			if text.Text != "" {
				(*at)[status] = *text
			}
		}
	}
}

func (o ownFiles) directories(at *[]lbconfig.Files) shape {
	return each(func(r *report, p place, v *value) {
		if o.dropsDirs && v.get("dir") == nil && v.get("image_dir") == nil {
			return
		}
		var f lbconfig.Files
		var subpath string
		rules{closed: true, known: table{
			"path": {read: into(&f.Path, readText), previews: true, doc: "paths that nginx serves from a directory; `/` for all"},
			"dir": {
				read: into(&f.Dir, o.directory),
				doc:  "directory, or a volume defined in this file; if a service writes to it, all hosts serve the files of that service's host",
			},
			"max_age": {
				read: into(&f.MaxAge, readDuration), previews: true,
				doc: "how long browsers may cache files other than HTML (default: they always revalidate)",
			},
			"fallback": {
				read: into(&f.Fallback, readText), previews: true,
				doc: "file in the directory to serve when the requested file does not exist, such as `index.html` (default: 404)",
			},
			"image_dir": {
				read: into(&f.ImageDir, readImageDir), previews: true,
				doc: "directory in the service's image, in place of `dir`; the files of earlier releases are served for a day",
			},
			"subpath": {read: into(&subpath, readSubpath), doc: "directory inside `dir` to serve, for a part of a volume"},
		}}.check(r, p, v)
		if f.Dir != "" {
			f.Dir = path.Join(f.Dir, subpath)
		}
		if v.kind == mapKind {
			checkFilesEntry(r, p, v)
		}
		if !r.isBad(p) && f.Dir != "" && !strings.HasPrefix(f.Dir, engineVolumes) && o.files.stat(f.Dir) != nil {
			r.warn(p.child("dir"), quotePath(f.Dir)+" does not exist yet, so its paths return 404")
		}
		*at = append(*at, f)
	})
}

func checkFilesEntry(r *report, p place, v *value) {
	const want = "path, and either dir or image_dir"
	if v.get("path") == nil {
		r.path(p.child("path"), "missing", want)
	}
	switch dir, inImage := v.get("dir"), v.get("image_dir"); {
	case dir == nil && inImage == nil:
		r.path(p.child("dir"), "missing", want)
	case dir != nil && inImage != nil:
		r.at(p.child("image_dir"), inImage, "cannot be combined with dir", want)
	case inImage != nil && v.get("subpath") != nil:
		r.at(p.child("subpath"), v.get("subpath"), "cannot be combined with image_dir", "the complete path in image_dir")
	}
}

func readSubpath(r *report, p place, v *value) string {
	subpath := readText(r, p, v)
	if !r.isBad(p) && !filepath.IsLocal(subpath) {
		r.at(p, v, quote(subpath)+" is not a path inside dir", "a relative path, such as app/public")
	}
	return subpath
}

func readImageDir(r *report, p place, v *value) string {
	dir := readText(r, p, v)
	if !r.isBad(p) && !path.IsAbs(dir) {
		r.at(p, v, quote(dir)+" is not an absolute path", "a directory in the service's image, such as /app/dist")
	}
	return path.Clean(dir)
}

// directory resolves a path or a volume name to a directory.
func (o ownFiles) directory(r *report, p place, v *value) string {
	file(r, p, v)
	if r.isBad(p) || strings.HasPrefix(v.text, ".") || strings.Contains(v.text, "/") {
		return absolute(o.dir, v.text)
	}
	volume, is := o.volumes[v.text]
	switch {
	case o.volumes == nil:
	case !is:
		r.at(p, v, "no such volume: "+quote(v.text), "a volume defined in this file, or a directory such as ./"+v.text)
	case volume.DriverOpts["device"] != "" && volume.DriverOpts["type"] == "none":
		return filepath.Clean(volume.DriverOpts["device"])
	case (volume.Driver != "" && volume.Driver != "local") || len(volume.DriverOpts) > 0:
		r.at(p, v, "volume "+quote(v.text)+" is mounted only while a container uses it", "the directory that it is mounted from")
	}
	return engineVolumes + volume.Name + "/_data"
}

// engineVolumes is Docker's default directory for volumes.
const engineVolumes = "/var/lib/docker/volumes/"

// noUsers is the value of basic_auth with which a service with paths does not inherit a password.
const noUsers = "off"

// users returns the shape of basic_auth. A relative path is embedded in the spec, and an absolute
// path is a file that every host has.
func (o ownFiles) users(at *lbconfig.Access) shape {
	return func(r *report, p place, v *value) {
		str(r, p, v)
		if v.text == noUsers {
			return
		}
		r.usage.userFiles = append(r.usage.userFiles, v.text)
		if at.BasicAuth = v.text; r.isBad(p) || filepath.IsAbs(v.text) {
			return
		}
		o.decodedText(&at.Users)(r, p, v)
		r.usage.use(absolute(o.dir, v.text), state.InputSecret)
		// nginx would take spaces for a part of a hash.
		at.Users.Text = string(text.TrimLines([]byte(at.Users.Text)))
	}
}

// decodedText is text for a file that nginx parses. nginx would take a byte order mark for a part of the first word.
func (o ownFiles) decodedText(at *lbconfig.Text) shape {
	return func(r *report, p place, v *value) {
		o.text(at)(r, p, v)
		if at.Text = text.Decode(at.Text); strings.ContainsRune(at.Text, 0) {
			r.at(p, v, v.written()+" contains a NUL byte", wantUTF8)
		}
	}
}

package draft

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// Options describes the service that receives requests. All fields are optional
// if there is an existing file.
type Options struct {
	// Service is the service name and Image is its image.
	Service, Image string
	// Port is the container port and Host is the public host name.
	Port int
	Host string
	// Email is the contact for the CA, if an existing file has HTTPS.
	Email string
	// ImageVolumes returns the paths that an image declares as volumes, if the image is available. It may be nil.
	ImageVolumes func(image string) []string
}

// declaredBy returns the paths of an image's volumes that may hold data.
func (o Options) declaredBy(image string) []string {
	if o.ImageVolumes == nil || image == "" {
		return nil
	}
	return slices.DeleteFunc(o.ImageVolumes(image), state.IsScratchPath)
}

// AnyHost is the server name that matches every host name.
const AnyHost = "_"

// File is the text of a compose file, with notes on the assumptions made.
type File struct {
	Text  []byte
	Notes []string
}

// New returns a compose file with one service. o.Image and o.Port are required.
func New(o Options) File {
	f := File{}
	o.Service = cmp.Or(o.Service, nameOf(o.Image))
	if o.Host == "" {
		f.note("it responds to every hostname because none was specified: set services." + o.Service + ".x-ingress.hosts")
	}
	last, sticky := scale, ", sticky: {cookie: "+sessionCookie+"}"
	if kept := o.declaredBy(o.Image); len(kept) > 0 {
		last, sticky = "x-backup: {engine: files, to: ["+backupDir+"]}", ""
		f.note("it runs as a single instance with one CPU, because " + keepsVolumes(kept))
		f.note(backupNote)
	} else {
		f.note("each instance can use one CPU, and it scales between 1 and 4 instances with load: adjust deploy.resources.limits and x-autoscale")
		f.note(stickyNote(o.Service))
	}
	f.note("an instance is ready when it accepts connections on port " + strconv.Itoa(o.Port) + ": set x-ingress.health.path to a path that returns 200")
	key := o.Service
	if word(key).Style != 0 {
		key = strconv.Quote(key)
	}
	f.Text = []byte(`# docs/reference/configuration.md explains all keys. The file works with docker compose, too.
services:
  ` + key + `:
    image: ` + strconv.Quote(o.Image) + `
    # environment: {LOG_LEVEL: info}
` + indent("    ", limits, ingress(o, sticky), last))
	return f
}

func (f *File) note(text string) {
	if !slices.Contains(f.Notes, text) {
		f.Notes = append(f.Notes, text)
	}
}

// Default service keys.
const (
	limits = "deploy: {resources: {limits: {cpus: \"1\"}}}"
	scale  = "x-autoscale: {min: 1, max: 4}"
)

func ingress(o Options, more string) string {
	return "x-ingress: {hosts: [" + strconv.Quote(cmp.Or(o.Host, AnyHost)) + "], port: " + strconv.Itoa(o.Port) + more + "}"
}

func indent(by string, lines ...string) string {
	var b strings.Builder
	for _, line := range lines {
		b.WriteString(by + line + "\n")
	}
	return b.String()
}

var notInNames = regexp.MustCompile(`[^a-zA-Z0-9_-]+`)

// nameOf derives a service name from an image: "backend" for
// "acme/backend:1.4".
func nameOf(image string) string {
	name, _, _ := strings.Cut(path.Base(image), "@")
	name, _, _ = strings.Cut(name, ":")
	return cmp.Or(strings.Trim(notInNames.ReplaceAllString(name, "-"), "-_"), "app")
}

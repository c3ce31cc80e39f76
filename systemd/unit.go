package systemd

import (
	"bytes"
	_ "embed"
	"fmt"
	"strings"
	"text/template"
)

// DefaultBinary is the path of a manually installed daemon.
const DefaultBinary = "/usr/local/bin/supervisord"

// DefaultConfig is the compose file of an installed daemon.
const DefaultConfig = "/etc/supervisord/docker-compose.prod.yml"

// Unit holds the host-specific parts of the unit file.
type Unit struct {
	// Binary is the daemon's absolute path. If empty, DefaultBinary is used.
	Binary string
	// Args are the flags that follow "run", for nondefault paths and addresses.
	Args []string
	// Writable lists additional absolute paths that the daemon writes to, or
	// that nginx writes to when it tests a configuration. They are needed if
	// the main nginx configuration stores logs or temporary files elsewhere.
	// Paths that do not exist are ignored.
	Writable []string
}

//go:embed unit.tmpl
var unitText string

//go:embed supervisord-ports.service
var portsUnitText string

// PortsUnit returns the unit that restores the daemon's port filter before Docker starts.
func PortsUnit() []byte { return []byte(portsUnitText) }

// Render returns the text of the unit file. The output is deterministic.
func (u Unit) Render() []byte {
	if u.Binary == "" {
		u.Binary = DefaultBinary
	}
	start := []string{quoteWord(u.Binary, true), "run"}
	for _, a := range u.Args {
		start = append(start, quoteWord(a, true))
	}
	var writable []string
	for _, p := range u.Writable {
		writable = append(writable, quoteWord("-"+p, false))
	}
	var b bytes.Buffer
	t := template.Must(template.New("unit").Parse(unitText))
	// The template is a constant with two string fields, and writing to a
	// buffer cannot fail. An error here is a bug that any test would catch.
	if err := t.Execute(&b, map[string]string{"Start": strings.Join(start, " "), "Writable": strings.Join(writable, " ")}); err != nil {
		panic(fmt.Sprintf("systemd: render unit: %v", err))
	}
	return b.Bytes()
}

// quoteWord quotes arbitrary text as a single word of a unit file. systemd splits at
// whitespace, interprets quotes and backslashes, and expands % and, in
// commands, $. See systemd.syntax(7) and systemd.service(5), "Command lines".
func quoteWord(s string, command bool) string {
	s = strings.ReplaceAll(s, "%", "%%")
	if command {
		s = strings.ReplaceAll(s, "$", "$$")
	}
	if s != "" && !strings.ContainsFunc(s, needsQuoting) {
		return s
	}
	var b strings.Builder
	b.WriteByte('"')
	for _, c := range []byte(s) {
		switch {
		case c == '"' || c == '\\':
			b.WriteByte('\\')
			b.WriteByte(c)
		case c < ' ' || c == 0x7f:
			fmt.Fprintf(&b, `\x%02x`, c)
		default:
			b.WriteByte(c)
		}
	}
	b.WriteByte('"')
	return b.String()
}

// needsQuoting reports whether r requires quoting. A lone ; separates commands.
func needsQuoting(r rune) bool {
	return r <= ' ' || r == 0x7f || strings.ContainsRune(`"'\;`, r)
}

// DropIn returns a drop-in that allows writes to additional absolute paths, by
// the daemon and by nginx when it tests a configuration.
func DropIn(paths ...string) []byte {
	var b bytes.Buffer
	b.WriteString("[Service]\n")
	for _, p := range paths {
		b.WriteString("ReadWritePaths=" + quoteWord("-"+p, false) + "\n")
	}
	return b.Bytes()
}

// Sandbox returns the unit properties that control the daemon's file access, in
// the form that systemd-run accepts.
func (u Unit) Sandbox() []string {
	var all []string
	for line := range strings.Lines(string(u.Render())) {
		line = strings.TrimSpace(line)
		switch name, _, _ := strings.Cut(line, "="); name {
		case "ProtectSystem", "ReadWritePaths", "ProtectHome", "PrivateTmp", "CapabilityBoundingSet", "CacheDirectory":
			all = append(all, line)
		}
	}
	return all
}

// Restarting returns a drop-in that makes systemd restart a service unless it
// was stopped through systemd. The exit status is not a reliable signal: nginx
// exits with 0 if an upgrade stops the old master before the new master is up,
// and systemd then kills the new master.
func Restarting() []byte {
	return []byte("[Unit]\nStartLimitIntervalSec=0\n\n[Service]\nRestart=always\nRestartSec=1\n")
}

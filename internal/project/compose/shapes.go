package compose

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/format"
	"github.com/compose-spec/compose-go/v2/types"
)

// This file has the shapes of service keys with a special syntax.

var namePattern = regexp.MustCompile(`^[^\s=\x00]+$`)

// environment accepts a list of "NAME=value" or a mapping. A name without a
// value takes its value from the environment.
func environment(r *report, p place, v *value) {
	forms{
		list: each(func(r *report, p place, v *value) {
			if !anyStr(r, p, v) {
				return
			}
			if name, _, _ := strings.Cut(v.text, "="); !namePattern.MatchString(name) {
				r.at(p, v, "missing variable name", "NAME=value")
			}
		}),
		mapping: func(r *report, p place, v *value) {
			for _, name := range v.names {
				if field := v.fields[name]; field.kind != nullKind {
					scalarText(r, p.child(name), field)
				}
				if !namePattern.MatchString(name) {
					r.key(p.child(name), v.fields[name], "missing variable name", "NAME: value")
				}
			}
		},
		want: "a mapping or a list of NAME=value",
	}.check(r, p, v)
}

func envFiles(r *report, p place, v *value) {
	one := forms{
		scalar: file,
		mapping: rules{
			known: table{
				"path":     {read: file, previews: true},
				"required": {read: boolean, previews: true},
				"format":   {read: oneOf("raw"), previews: true},
			},
		}.check,
		want: "a path",
	}.check
	forms{scalar: file, list: each(one), want: "a path or a list of paths"}.check(r, p, v)
}

// labels accepts a list of "name=value" or a mapping.
func labels(r *report, p place, v *value) {
	forms{
		list:    each(str),
		mapping: every(forms{scalar: scalarText, null: true, want: "a string"}.check),
		want:    "a mapping or a list of name=value",
	}.check(r, p, v)
}

func port(r *report, p place, v *value) {
	forms{
		scalar: func(r *report, p place, v *value) {
			if !r.spendPorts(p, v) {
				return
			}
			if _, err := types.ParsePortConfig(v.text); err != nil || v.tag == "!!float" || v.tag == "!!bool" {
				r.at(p, v, v.written(), `a port such as "8080:80" or "127.0.0.1:8080:80/tcp"`)
			}
		},
		mapping: rules{
			known: table{
				"target":    {read: integer(1, 65535)},
				"published": {read: published},
				"host_ip":   {read: address},
				"protocol":  {read: oneOf("tcp", "udp", "sctp")},
				// These keys have no effect outside Docker Swarm.
				"mode":         {read: oneOf("host", "ingress")},
				"name":         {read: scalarText},
				"app_protocol": {read: scalarText},
			},
		}.check,
		want: "a port",
	}.check(r, p, v)
	if v.kind == mapKind && v.get("target") == nil {
		r.path(p.child("target"), "missing", "the container's port")
	}
}

var (
	publishedPattern = regexp.MustCompile(`^[0-9]{1,5}(-[0-9]{1,5})?$`)
	exposePattern    = regexp.MustCompile(`^[0-9]{1,5}(-[0-9]{1,5})?(/(tcp|udp|sctp))?$`)
)

// validRange reports whether text is a valid port or range, such as "80" or
// "8000-8010".
func validRange(text string) bool {
	first, last, isRange := strings.Cut(text, "-")
	from, err := strconv.Atoi(first)
	if err != nil || from < 1 || from > 65535 {
		return false
	}
	if !isRange {
		return true
	}
	to, err := strconv.Atoi(last)
	return err == nil && to >= from && to <= 65535
}

func published(r *report, p place, v *value) {
	if v.kind == scalarKind && (v.text == "" || v.text == "0") {
		return
	}
	if v.kind != scalarKind || !publishedPattern.MatchString(v.text) || !validRange(v.text) {
		r.wrongKind(p, v, "a port or a range of ports")
	}
}

func expose(r *report, p place, v *value) {
	number, _, _ := strings.Cut(v.text, "/")
	if v.kind != scalarKind || !exposePattern.MatchString(v.text) || !validRange(number) {
		r.wrongKind(p, v, "a port such as 4000 or 4000/udp")
	}
}

func mount(r *report, p place, v *value) {
	forms{
		scalar: shortMount,
		mapping: rules{
			known: table{
				"x-shared":  {read: sharing, previews: true},
				"x-local":   {read: boolean},
				"type":      {read: mountType, previews: true},
				"source":    {read: str, previews: true},
				"target":    {read: target, previews: true},
				"read_only": {read: boolean, previews: true},
				// Only Docker Desktop uses this.
				"consistency": {read: scalarText, previews: true},
				"bind": {
					previews: true,
					read: nullable(rules{known: table{
						"propagation":      {read: oneOf("private", "rprivate", "shared", "rshared", "slave", "rslave")},
						"create_host_path": {read: boolean, previews: true},
						"selinux":          {read: oneOf("z", "Z"), previews: true},
						"recursive":        {read: noEffect("submounts of the directory are always mounted too")},
					}}.check),
				},
				"volume": {
					previews: true,
					read: nullable(rules{known: table{
						"nocopy":  {read: boolean, previews: true},
						"subpath": {read: str},
						"labels":  {read: noEffect("use labels of the volume in volumes")},
					}}.check),
				},
				"tmpfs": {
					previews: true,
					read: nullable(rules{known: table{
						"size": {read: forms{scalar: tmpfsSize, want: "a size"}.check, previews: true},
						"mode": {read: tmpfsMode, previews: true},
					}}.check),
				},
			},
		}.check,
		want: "a mount such as data:/var/lib/data",
	}.check(r, p, v)
	if v.kind == mapKind {
		longMount(r, p, v)
	}
}

// sharing accepts x-shared, which marks data that several instances may write
// to.
func sharing(r *report, p place, v *value) { oneOf(sharedByHost, sharedByAny)(r, p, v) }

func mountType(r *report, p place, v *value) {
	why := map[string]string{
		types.VolumeTypeNamedPipe: "it applies only to Windows",
		types.VolumeTypeCluster:   "only Docker Swarm has cluster volumes",
		types.VolumeTypeImage:     "engines before version 28 cannot mount an image",
	}[v.text]
	if why != "" {
		r.at(p, v, v.written()+": "+why, "volume, bind or tmpfs")
		return
	}
	oneOf("volume", "bind", "tmpfs")(r, p, v)
}

func tmpfsSize(r *report, p place, v *value) { readSize(r, p, v) }

// tmpfsMode accepts permission bits, including YAML's octal forms 0700 and 0o700.
func tmpfsMode(r *report, p place, v *value) {
	if _, err := strconv.ParseUint(v.text, 0, 12); v.tag != "!!int" || err != nil {
		readInt(r, p, v, 0, 0o7777)
	}
}

var drivePattern = regexp.MustCompile(`^[A-Za-z]:[/\\\\]`)

func shortMount(r *report, p place, v *value) {
	if !anyStr(r, p, v) {
		return
	}
	m, err := format.ParseVolume(v.text)
	switch {
	case drivePattern.MatchString(v.text):
		r.at(p, v, v.written()+" is parsed as a Windows drive letter", "a volume with a longer name")
	case err != nil || m.Type == types.VolumeTypeNamedPipe:
		r.at(p, v, v.written(), "SOURCE:/TARGET or SOURCE:/TARGET:ro")
	case !strings.HasPrefix(m.Target, "/"):
		r.at(p, v, v.written()+": the target is not absolute", "SOURCE:/TARGET")
	case unknownOption(v.text):
		r.at(p, v, "an option is unknown, so a mount that is meant to be read-only would be writable", "options that are separated by commas, as in ro,z")
	default:
		expandHome(r, p, v)
	}
}

// unknownOption reports whether a short-form mount has an option that
// compose-go would ignore.
func unknownOption(text string) bool {
	parts := strings.Split(text, ":")
	if len(parts) < 3 {
		return false
	}
	known := []string{"ro", "rw", "nocopy", "private", "rprivate", "shared", "rshared", "slave", "rslave",
		"z", "Z", "cached", "delegated", "consistent"}
	for option := range strings.SplitSeq(parts[len(parts)-1], ",") {
		if !slices.Contains(known, option) {
			return true
		}
	}
	return false
}

// longMount checks that the keys of a long-form mount are consistent.
func longMount(r *report, p place, v *value) {
	for _, name := range []string{"type", "target"} {
		if v.get(name) == nil {
			r.path(p.child(name), "missing", "type and target")
		}
	}
	kind := v.get("type")
	source := v.get("source")
	if kind == nil || r.isBad(p.child("type")) {
		return
	}
	for _, other := range []string{"bind", "volume", "tmpfs"} {
		if field := v.get(other); field != nil && kind.text != other {
			r.key(p.child(other), field, "has no effect on a mount of type "+kind.text, "")
		}
	}
	switch {
	case kind.text == "bind" && source == nil:
		r.path(p.child("source"), "missing", "the path on the host")
	case kind.text == "bind":
		expandHome(r, p.child("source"), source)
	case kind.text == "tmpfs" && source != nil:
		r.key(p.child("source"), source, "has no effect on a mount of type tmpfs", "")
	}
}

func tmpfs(r *report, p place, v *value) {
	if !anyStr(r, p, v) {
		return
	}
	_, options, more := strings.Cut(v.text, ":")
	switch want := checkTmpfs()(options); {
	case !strings.HasPrefix(v.text, "/"):
		r.at(p, v, v.written(), "an absolute path, with options after a colon: /tmp:size=64m")
	case more && want != "":
		r.at(p, v, v.written(), want)
	}
}

func signal(r *report, p place, v *value) {
	if want := checkSignal()(v.text); v.kind != scalarKind || want != "" {
		r.wrongKind(p, v, want)
	}
}

func serviceNetworks(r *report, p place, v *value) {
	one := forms{
		mapping: rules{
			known: table{
				"aliases":      {read: each(str), previews: true},
				"ipv4_address": {read: dockerString(checkIPv4)},
				"ipv6_address": {read: dockerString(checkIPv6)},
				"priority": {
					read: noEffectUnless("0", anything, "networks are joined in the order of their names, internal networks last"), previews: true,
				},
				"gw_priority": {read: noEffectUnless("0", anything, "the engine chooses the default gateway"), previews: true},
				"use_service_name_alias": {
					read: noEffectUnless("true", boolean, "the service's name resolves on all of its networks"), previews: true,
				},
				"driver_opts":    {read: noEffect("use driver_opts of the network in networks")},
				"interface_name": {read: noEffect("the engine names the interfaces")},
				"link_local_ips": {read: noEffect("the engine chooses the addresses")},
				"mac_address":    {read: noEffect("the engine chooses the address")},
			},
		}.check,
		null: true, want: "aliases",
	}.check
	forms{list: each(str), mapping: every(one), want: "a list of networks"}.check(r, p, v)
}

func healthTest(r *report, p place, v *value) {
	forms{
		scalar: str,
		list: func(r *report, p place, v *value) {
			each(anyText)(r, p, v)
			const want = `a list that starts with "CMD", "CMD-SHELL" or "NONE"`
			if len(v.items) == 0 {
				r.at(p, v, "found an empty list", want)
				return
			}
			first := v.items[0].text
			switch n := len(v.items); {
			case first == "NONE" && n == 1, first == "CMD" && n > 1, first == "CMD-SHELL" && n == 2:
			case first == "CMD-SHELL" && n > 2:
				r.warn(p, "the shell runs only the first argument: use CMD, or write the command as a single string")
			default:
				r.at(p.child("[0]"), v.items[0], v.items[0].written(), want+" and its arguments")
			}
		},
		want: "a command",
	}.check(r, p, v)
}

func extraHosts(r *report, p place, v *value) {
	const want = "name:address"
	forms{
		list: each(func(r *report, p place, v *value) {
			if !anyStr(r, p, v) {
				return
			}
			list, err := types.NewHostsList([]string{v.text})
			if err != nil {
				r.at(p, v, v.written(), want)
			}
			for _, addresses := range list {
				for _, a := range addresses {
					if want := checkHostAddress(a); want != "" && a != "" {
						r.at(p, v, v.written(), want)
					}
				}
			}
		}),
		mapping: every(forms{scalar: dockerString(checkHostAddress), list: each(dockerString(checkHostAddress)), want: "an address"}.check),
		want:    "a list of " + want,
	}.check(r, p, v)
}

func dependsOn(r *report, p place, v *value) {
	one := rules{
		known: table{
			"condition": {read: condition, previews: true},
			"required":  {read: boolean, previews: true},
			"restart":   {read: boolean, previews: true},
		},
	}.check
	forms{list: each(str), mapping: every(one), want: "a list of services"}.check(r, p, v)
}

func condition(r *report, p place, v *value) {
	oneOf(types.ServiceConditionStarted, types.ServiceConditionHealthy, types.ServiceConditionCompletedSuccessfully)(r, p, v)
}

// reference accepts a service's reference to a secret or config.
func reference(r *report, p place, v *value) {
	forms{
		scalar: str,
		mapping: rules{
			known: table{
				"source": {read: str, previews: true},
				"target": {read: str, previews: true},
				"uid":    {read: owner, previews: true},
				"gid":    {read: owner, previews: true},
				"mode":   {read: permissions, previews: true},
			},
		}.check,
		want: "a name",
	}.check(r, p, v)
	if v.kind == mapKind && v.get("source") == nil {
		r.path(p.child("source"), "missing", "a name")
	}
}

// hostFileNote is appended to the descriptions of attributes that cannot be changed
// for a host file.
const hostFileNote = ", no effect with x-local"

// owner accepts a uid or gid, which is validated later if it has an effect.
func owner(r *report, p place, v *value) {
	if r.keys != nil {
		r.keys.wants(p.String(), "a number in quotes"+hostFileNote)
		return
	}
	str(r, p, v)
}

// permissions accepts a YAML integer or a string of octal digits.
func permissions(r *report, p place, v *value) {
	const want = "permissions such as 0440"
	if r.keys != nil {
		r.keys.wants(p.String(), want+hostFileNote)
		return
	}
	if !isScalar(r, p, v, want) {
		return
	}
	if _, err := strconv.ParseUint(v.text, 8, 12); v.tag != "!!int" && err != nil {
		r.at(p, v, v.written(), want)
	}
}

func deployMode(r *report, p place, v *value) {
	switch v.text {
	case "replicated", "global":
	default:
		r.at(p, v, v.written()+`: write a job with restart: "no"`, "replicated or global")
	}
}

func restartPolicyRules() rules {
	return rules{known: table{
		"condition":    {read: anything, previews: true}, // see restartOf
		"delay":        {read: noEffect("consecutive failures are retried after 1s, 2s, 4s and so on, up to 1m"), previews: true},
		"window":       {read: noEffect("only Docker Swarm uses it"), previews: true},
		"max_attempts": {read: integer(0, math.MaxInt32), previews: true},
	}}
}

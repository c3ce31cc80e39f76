package compose

import (
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
)

// topRules returns the rules for the top-level keys.
func topRules() rules {
	return rules{
		known: map[string]shape{
			"name":         str,
			"version":      anything,
			"services":     services,
			"networks":     every(network),
			"volumes":      every(volume),
			"secrets":      every(secret),
			"configs":      every(config),
			"include":      each(forms{scalar: file, mapping: includeRules().check, want: "a path"}.check),
			contextKey:     anything, // checked by warnIgnoredContext
			"x-supervisor": anything, // checked by readSupervisor
		},
		refused: map[string]string{
			"models": "AI models are not managed: run the model as a service and pass its address in environment",
			"jobs":   `write a job as a service with restart: "no"`,
		},
	}
}

func includeRules() rules {
	paths := forms{scalar: file, list: each(file), want: "a path or a list of paths"}.check
	return rules{known: map[string]shape{"path": paths, "env_file": paths, "project_directory": file}}
}

// servicePattern is compose's pattern, minus names that Docker rejects or that
// are too long for a DNS name.
var servicePattern = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$`)

// services validates the services and their names, which are used for
// containers, files, upstreams and metrics.
func services(r *report, p place, v *value) {
	if !is(r, p, v, mapKind) {
		return
	}
	check := serviceRules().check
	for _, name := range v.names {
		at := p.child(name)
		service := v.fields[name]
		check(r, at, service)
		if !servicePattern.MatchString(name) {
			r.key(at, service, "service name "+quote(name),
				"at most 63 letters, digits, hyphens, underscores and dots, starting with a letter or digit")
		}
	}
}

func serviceRules() rules {
	known := serviceKeys()
	maps.Copy(known, settingKeys())
	return rules{known: known, refused: refusedServiceKeys()}
}

func serviceKeys() map[string]shape {
	words := forms{scalar: anyText, list: each(anyText), null: true, want: wantCommand}
	return map[string]shape{
		"image":             str,
		"build":             anything, // see checkImage
		"container_name":    str,
		"profiles":          each(str),
		"command":           words.check,
		"entrypoint":        words.check,
		"environment":       environment,
		"env_file":          envFiles,
		"ports":             each(port),
		"expose":            each(expose),
		"volumes":           each(mount),
		"networks":          serviceNetworks,
		"network_mode":      networkMode,
		"healthcheck":       healthcheckRules().check,
		"user":              dockerString(checkUser),
		"working_dir":       target,
		"read_only":         boolean,
		"tmpfs":             forms{scalar: tmpfs, list: each(tmpfs), want: "a path or a list of paths"}.check,
		"cap_add":           each(dockerString(checkCapability())),
		"cap_drop":          each(dockerString(checkCapability())),
		"security_opt":      each(dockerString(checkSecurityOption())),
		"ulimits":           every(ulimit),
		"post_start":        each(hook),
		"pre_stop":          each(hook),
		"stop_signal":       signal,
		"stop_grace_period": duration,
		"restart":           restart,
		"labels":            labels,
		"logging":           logging,
		"extra_hosts":       extraHosts,
		"init":              boolean,
		"pids_limit":        integer(-1, maxPids),
		"depends_on":        dependsOn,
		"links":             each(str),
		"secrets":           each(reference),
		"configs":           each(reference),
		"scale":             integer(0, maxInstances),
		"deploy":            nullable(deployRules().check),
		"extends":           extends,
		"x-autoscale":       anything, // checked by readAutoscale
		"x-ingress":         anything, // checked by readIngress
		"x-database":        anything, // checked by readDatabase
		"x-deploy":          anything, // checked by readDeploy
		"x-backup":          anything, // checked by readBackup
		"x-schedule":        anything, // checked by readJobSchedule
	}
}

func healthcheckRules() rules {
	return rules{
		known: map[string]shape{
			"test":           healthTest,
			"interval":       checkDuration,
			"timeout":        checkDuration,
			"retries":        integer(1, 1000),
			"start_period":   checkDuration,
			"disable":        boolean,
			"start_interval": noEffect("interval applies from the start"),
		},
	}
}

// minMemory is the smallest memory limit that Docker accepts.
const minMemory = 6 << 20

// maxPids is the kernel's maximum number of PIDs.
const maxPids = 4 << 20

func deployRules() rules {
	limits := rules{known: map[string]shape{
		"cpus": cores, "memory": size(minMemory), "pids": integer(-1, maxPids),
	}}
	reservations := rules{
		known: map[string]shape{"cpus": cores, "memory": size(minMemory), "devices": each(deviceRequest)},
		refused: map[string]string{
			"generic_resources": "only Docker Swarm supports them: select hosts with placement.constraints",
			"pids":              "process IDs cannot be reserved: use limits.pids",
		},
	}
	return rules{
		known: map[string]shape{
			"replicas":      integer(0, maxInstances),
			"placement":     placementRules().check,
			"update_config": updateRules().check,
			"resources":     rules{known: map[string]shape{"limits": limits.check, "reservations": reservations.check}}.check,
			"mode":          deployMode,
			"labels":        labels,
			// The mode selects what the service's name resolves to.
			"endpoint_mode":   endpointMode,
			"rollback_config": noEffect("rollbacks follow update_config"),
			"restart_policy":  restartPolicyRules().check,
		},
	}
}

func network(r *report, p place, v *value) {
	topName(r, p, v)
	if v.kind == nullKind {
		return
	}
	rules{
		known: map[string]shape{
			"name": str, "external": external, "internal": boolean, "driver": str,
			"driver_opts": nullable(every(scalarText)), "labels": labels,
			"ipam": nullable(ipamRules().check), "enable_ipv6": boolean,
			"attachable":  boolean, // see warnAttachable
			"enable_ipv4": noEffectUnless("true", boolean, "networks always have IPv4 addresses"),
		},
	}.check(r, p, v)
	warnExternalSettings(r, p, v)
	warnAttachable(r, p, v)
}

func ipamRules() rules {
	pool := rules{known: map[string]shape{
		"subnet": dockerString(checkSubnet), "ip_range": dockerString(checkSubnet), "gateway": dockerString(checkIP), "aux_addresses": every(dockerString(checkIP)),
	}}
	return rules{known: map[string]shape{
		"driver": str, "config": each(pool.check),
		"options": noEffect("driver options are not passed to the engine"),
	}}
}

func volume(r *report, p place, v *value) {
	topName(r, p, v)
	if v.kind == nullKind {
		return
	}
	rules{known: map[string]shape{
		"name": str, "external": external, "driver": str, "driver_opts": nullable(every(scalarText)), "labels": labels,
		"x-shared": sharing,
	}}.check(r, p, v)
	warnExternalSettings(r, p, v)
}

// warnExternalSettings warns about settings that have no effect on an external
// resource.
func warnExternalSettings(r *report, p place, v *value) {
	if ext := v.get("external"); ext == nil || ext.text == "false" {
		return
	}
	for _, name := range []string{"internal", "driver", "driver_opts", "labels", "ipam", "enable_ipv6"} {
		if field := v.get(name); field != nil {
			r.warn(p.child(name), "has no effect on an external resource")
		}
	}
}

// external accepts true, false, or compose's legacy form with the Docker
// resource name.
func external(r *report, p place, v *value) {
	forms{scalar: boolean, mapping: rules{known: map[string]shape{"name": str}}.check, want: "true or false"}.check(r, p, v)
}

// secret and config validate files provided to containers. The content comes
// from a file or from a variable. A config may also be inline.
func secret(r *report, p place, v *value) { fileObject(r, p, v, "file", "environment") }
func config(r *report, p place, v *value) { fileObject(r, p, v, "file", "environment", "content") }

func fileObject(r *report, p place, v *value, sources ...string) {
	topName(r, p, v)
	const swarm, want = "only Docker Swarm ", "file: the path of a file, or environment: the name of a variable in .env"
	known := map[string]shape{"file": file, "environment": str, "name": str, "labels": labels, "x-local": boolean}
	if slices.Contains(sources, "content") {
		known["content"] = scalarText
	}
	const external = swarm + "stores secrets and configs"
	known["external"], known["driver_opts"] = anything, anything
	rules{known: known, refused: map[string]string{
		"driver": swarm + "has secret drivers", "template_driver": swarm + "renders templates",
	}}.check(r, p, v)
	if r.keys != nil {
		r.keys.refuse(p, map[string]string{"external": external})
	}
	if field := v.get("external"); field != nil && field.text != "false" {
		r.key(p.child("external"), field, "not supported: "+external, want)
	}
	if v.kind != mapKind || r.isBad(p) {
		return
	}
	given := slices.DeleteFunc(slices.Clone(sources), func(name string) bool { return v.get(name) == nil })
	switch len(given) {
	case 0:
		r.path(p.child("file"), "missing", strings.Join(sources, " or "))
	case 1:
	default:
		r.path(p.child(given[1]), "cannot be combined with "+given[0], "only one of the two")
	}
}

var topNamePattern = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$`)

func topName(r *report, p place, v *value) {
	if name := p[len(p)-1]; !topNamePattern.MatchString(name) {
		r.key(p, v, "name "+quote(name), "letters, digits, dots, hyphens and underscores")
	}
}

func extends(r *report, p place, v *value) {
	forms{
		scalar: str,
		mapping: rules{
			known: map[string]shape{"service": str, "file": file},
		}.check,
		want: "the name of a service",
	}.check(r, p, v)
}

func ulimit(r *report, p place, v *value) {
	name := p[len(p)-1]
	if want := checkUlimit()(name); want != "" && r.keys == nil {
		r.key(p, v, "unknown limit "+quote(name), want)
		return
	}
	n := integer(-1, math.MaxInt64)
	forms{
		scalar:  n,
		mapping: rules{known: map[string]shape{"soft": n, "hard": n}}.check,
		want:    "a number, or soft and hard",
	}.check(r, p, v)
	if v.kind != mapKind || r.isBad(p) {
		return
	}
	for _, name := range []string{"soft", "hard"} {
		if v.get(name) == nil {
			r.path(p.child(name), "missing", "both soft and hard")
		}
	}
}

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
		known: table{
			"name":         {read: str, previews: true},
			"version":      {read: anything, previews: true},
			"services":     {read: services, previews: true},
			"networks":     {read: every(network), previews: true},
			"volumes":      {read: every(volume), previews: true},
			"secrets":      {read: every(secret), previews: true},
			"configs":      {read: every(config), previews: true},
			"include":      {read: each(forms{scalar: file, mapping: includeRules().check, want: "a path"}.check), previews: true},
			contextKey:     {read: anything, previews: true}, // checked by warnIgnoredContext
			"x-supervisor": {read: anything, previews: true}, // checked by readSupervisor
		},
		refused: map[string]string{
			"models": "AI models are not managed: run the model as a service and pass its address in environment",
			"jobs":   `write a job as a service with restart: "no"`,
		},
	}
}

func includeRules() rules {
	paths := forms{scalar: file, list: each(file), want: "a path or a list of paths"}.check
	return rules{known: table{
		"path":              {read: paths, previews: true},
		"env_file":          {read: paths, previews: true},
		"project_directory": {read: file, previews: true},
	}}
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

func serviceKeys() table {
	words := forms{scalar: anyText, list: each(anyText), null: true, want: wantCommand}
	return table{
		"image":             {read: str, previews: true},
		"build":             {read: anything, previews: true}, // see checkImage
		"container_name":    {read: str, previews: true},
		"profiles":          {read: each(str), previews: true},
		"command":           {read: words.check, previews: true},
		"entrypoint":        {read: words.check, previews: true},
		"environment":       {read: environment, previews: true},
		"env_file":          {read: envFiles, previews: true},
		"ports":             {read: each(port)},
		"expose":            {read: each(expose), previews: true},
		"volumes":           {read: each(mount), previews: true},
		"networks":          {read: serviceNetworks, previews: true},
		"network_mode":      {read: networkMode, previews: true},
		"healthcheck":       {read: healthcheckRules().check, previews: true},
		"user":              {read: dockerString(checkUser), previews: true},
		"working_dir":       {read: target, previews: true},
		"read_only":         {read: boolean, previews: true},
		"tmpfs":             {read: forms{scalar: tmpfs, list: each(tmpfs), want: "a path or a list of paths"}.check, previews: true},
		"cap_add":           {read: each(dockerString(checkCapability()))},
		"cap_drop":          {read: each(dockerString(checkCapability())), previews: true},
		"security_opt":      {read: each(dockerString(checkSecurityOption())), previews: true},
		"ulimits":           {read: every(ulimit), previews: true},
		"post_start":        {read: each(hook), previews: true},
		"pre_stop":          {read: each(hook), previews: true},
		"stop_signal":       {read: signal, previews: true},
		"stop_grace_period": {read: duration, previews: true},
		"restart":           {read: restart, previews: true},
		"labels":            {read: labels, previews: true},
		"logging":           {read: logging, previews: true},
		"extra_hosts":       {read: extraHosts, previews: true},
		"init":              {read: boolean, previews: true},
		"pids_limit":        {read: integer(-1, maxPids), previews: true},
		"depends_on":        {read: dependsOn, previews: true},
		"links":             {read: each(str), previews: true},
		"secrets":           {read: each(reference), previews: true},
		"configs":           {read: each(reference), previews: true},
		"scale":             {read: integer(0, maxInstances), previews: true},
		"deploy":            {read: nullable(deployRules().check), previews: true},
		"extends":           {read: extends, previews: true},
		"x-autoscale":       {read: anything, previews: true}, // checked by readAutoscale
		"x-ingress":         {read: anything, previews: true}, // checked by readIngress
		"x-database":        {read: anything, previews: true}, // checked by readDatabase
		"x-deploy":          {read: anything, previews: true}, // checked by readDeploy
		"x-backup": {
			read:       anything, // checked by readBackup
			kubernetes: "the database is no longer backed up; use a database operator or a CronJob",
		},
		"x-schedule": {read: anything, previews: true}, // checked by readJobSchedule
	}
}

func healthcheckRules() rules {
	return rules{
		known: table{
			"test":           {read: healthTest, previews: true},
			"interval":       {read: checkDuration, previews: true},
			"timeout":        {read: checkDuration, previews: true},
			"retries":        {read: integer(1, 1000), previews: true},
			"start_period":   {read: checkDuration, previews: true},
			"disable":        {read: boolean, previews: true},
			"start_interval": {read: noEffect("interval applies from the start"), previews: true},
		},
	}
}

// minMemory is the smallest memory limit that Docker accepts.
const minMemory = 6 << 20

// maxPids is the kernel's maximum number of PIDs.
const maxPids = 4 << 20

func deployRules() rules {
	limits := rules{known: table{
		"cpus":   {read: cores, previews: true},
		"memory": {read: size(minMemory), previews: true},
		"pids":   {read: integer(-1, maxPids), previews: true},
	}}
	reservations := rules{
		known: table{
			"cpus":    {read: cores, previews: true},
			"memory":  {read: size(minMemory), previews: true},
			"devices": {read: each(deviceRequest)},
		},
		refused: map[string]string{
			"generic_resources": "only Docker Swarm supports them: select hosts with placement.constraints",
			"pids":              "process IDs cannot be reserved: use limits.pids",
		},
	}
	return rules{
		known: table{
			"replicas":      {read: integer(0, maxInstances), previews: true},
			"placement":     {read: placementRules().check, previews: true},
			"update_config": {read: updateRules().check, previews: true},
			"resources": {
				previews: true,
				read: rules{known: table{
					"limits":       {read: limits.check, previews: true},
					"reservations": {read: reservations.check, previews: true},
				}}.check,
			},
			"mode":   {read: deployMode, previews: true},
			"labels": {read: labels, previews: true},
			// The mode selects what the service's name resolves to.
			"endpoint_mode":   {read: endpointMode, previews: true},
			"rollback_config": {read: noEffect("rollbacks follow update_config"), previews: true},
			"restart_policy":  {read: restartPolicyRules().check, previews: true},
		},
	}
}

func network(r *report, p place, v *value) {
	topName(r, p, v)
	if v.kind == nullKind {
		return
	}
	rules{
		known: table{
			"name":        {read: str},
			"external":    {read: external},
			"internal":    {read: boolean, previews: true},
			"driver":      {read: str, previews: true},
			"driver_opts": {read: nullable(every(scalarText))},
			"labels":      {read: labels, previews: true},
			"ipam":        {read: nullable(ipamRules().check)},
			"enable_ipv6": {read: boolean},
			"attachable":  {read: boolean, previews: true}, // see warnAttachable
			"enable_ipv4": {read: noEffectUnless("true", boolean, "networks always have IPv4 addresses"), previews: true},
		},
	}.check(r, p, v)
	warnExternalSettings(r, p, v)
	warnAttachable(r, p, v)
}

func ipamRules() rules {
	pool := rules{known: table{
		"subnet":        {read: dockerString(checkSubnet)},
		"ip_range":      {read: dockerString(checkSubnet)},
		"gateway":       {read: dockerString(checkIP)},
		"aux_addresses": {read: every(dockerString(checkIP))},
	}}
	return rules{known: table{
		"driver":  {read: str},
		"config":  {read: each(pool.check)},
		"options": {read: noEffect("driver options are not passed to the engine")},
	}}
}

func volume(r *report, p place, v *value) {
	topName(r, p, v)
	if v.kind == nullKind {
		return
	}
	rules{known: table{
		"name":        {read: str},
		"external":    {read: external},
		"driver":      {read: str, previews: true},
		"driver_opts": {read: nullable(every(scalarText))},
		"labels":      {read: labels, previews: true},
		"x-shared":    {read: sharing, previews: true},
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
	forms{scalar: boolean, mapping: rules{known: table{"name": {read: str}}}.check, want: "true or false"}.check(r, p, v)
}

// secret and config validate files provided to containers. The content comes
// from a file or from a variable. A config may also be inline.
func secret(r *report, p place, v *value) { fileObject(r, p, v, "file", "environment") }
func config(r *report, p place, v *value) { fileObject(r, p, v, "file", "environment", "content") }

func fileObject(r *report, p place, v *value, sources ...string) {
	topName(r, p, v)
	const swarm, want = "only Docker Swarm ", "file: the path of a file, or environment: the name of a variable in .env"
	known := table{
		"file":        {read: file, previews: true},
		"environment": {read: str, previews: true},
		"name":        {read: str},
		"labels":      {read: labels, previews: true},
		"x-local":     {read: boolean},
	}
	if slices.Contains(sources, "content") {
		known["content"] = row{read: scalarText, previews: true}
	}
	const external = swarm + "stores secrets and configs"
	known["external"], known["driver_opts"] = row{read: anything}, row{read: anything}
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
			known: table{
				"service": {read: str, previews: true},
				"file":    {read: file, previews: true},
			},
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
		scalar: n,
		mapping: rules{known: table{
			"soft": {read: n, previews: true},
			"hard": {read: n, previews: true},
		}}.check,
		want: "a number, or soft and hard",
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

package kubernetes

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// pod returns the service's pod template.
func (s *service) pod() Object {
	c := s.Container
	set := s.Container.Settings
	s.environment()
	storage := s.storage()
	labels := s.labels()
	for _, claim := range storage.shared {
		labels = append(labels, field{claimLabel(claim), "true"})
	}
	os, arch, _ := strings.Cut(s.text("platform", set.Platform), "/")
	arch, _, _ = strings.Cut(arch, "/")
	spec := obj(
		"containers", []Object{s.container(storage.mounts)}, "volumes", storage.volumes,
		"restartPolicy", when(s.Once(), "Never"), "terminationGracePeriodSeconds", seconds(s.GracePeriod()+s.drain()),
		// Docker provides neither. Service links would define variables such as REDIS_PORT.
		"automountServiceAccountToken", always{false}, "enableServiceLinks", always{false},
		"hostname", s.hostname(), "hostAliases", s.hostAliases(),
		"hostNetwork", s.onNetwork("host"), "dnsPolicy", when(s.onNetwork("host"), "ClusterFirstWithHostNet"), "dnsConfig", s.dns(),
		"hostPID", s.hostNamespace("pid", set.PID), "hostIPC", s.hostNamespace("ipc", set.IPC),
		// The pod's first process then reaps orphans, as Docker's init does.
		"shareProcessNamespace", c.Init != nil && *c.Init && set.PID != "host",
		"securityContext", s.podSecurity(), "nodeSelector", obj("kubernetes.io/os", os, "kubernetes.io/arch", arch),
		"affinity", s.affinity(storage.shared), "topologySpreadConstraints", s.spread(),
	)
	return obj("metadata", obj("labels", labels, "annotations", s.annotations()), "spec", spec)
}

func (s *service) container(mounts []Object) Object {
	c := s.Container
	command := s.arguments("entrypoint", c.Entrypoint)
	args := s.arguments("command", c.Command)
	if c.Entrypoint != nil && len(command) == 0 {
		// The image's entrypoint is cleared.
		command = args
		args = nil
	}
	if len(command)+len(args) == 0 && (c.Entrypoint != nil || c.Command != nil) {
		s.note("command", "Kubernetes cannot clear the image's command or entrypoint; set the entire command")
	}
	probes := s.probes()
	return append(obj(
		"name", s.name, "image", s.text("image", c.Image), "imagePullPolicy", map[string]string{"always": "Always", "never": "Never"}[s.PullPolicy],
		"command", command, "args", args, "workingDir", s.text("working_dir", c.WorkingDir),
		"stdin", c.Settings.Stdin, "tty", c.Settings.Terminal, "ports", s.containerPorts(), "env", s.env, "volumeMounts", mounts,
		"resources", obj(
			"requests", obj("cpu", cores(c.Resources.CPUReservation), "memory", bytesOf(c.Resources.MemoryReservation)),
			"limits", obj("cpu", cores(c.Resources.CPULimit), "memory", bytesOf(c.Resources.MemoryLimit)),
		),
		"securityContext", s.containerSecurity(), "lifecycle", obj("preStop", obj("sleep", obj("seconds", seconds(s.drain())))),
	), probes...)
}

// drain returns how long a pod continues to serve after it is removed from its
// Service.
func (s *service) drain() time.Duration { return when(s.Ingress != nil, s.Drain) }

// cores returns a quantity of CPU, or "" for zero.
func cores(n float64) string { return when(n > 0, fmt.Sprintf("%.0fm", max(1, math.Round(n*1000)))) }

// bytesOf returns a quantity of memory, or "" for zero.
func bytesOf(n int64) string {
	unit := ""
	for _, next := range []string{"Ki", "Mi", "Gi"} {
		if n%1024 == 0 {
			n = n / 1024
			unit = next
		}
	}
	return when(n > 0, strconv.FormatInt(n, 10)+unit)
}

func (s *service) onNetwork(name string) bool {
	return slices.ContainsFunc(s.Container.Networks, func(a state.Attachment) bool { return a.Network == name })
}

func (s *service) hostNamespace(key, mode string) bool {
	if mode != "" && mode != "host" && mode != "private" {
		s.note(key, "only containers of the same pod can share a namespace")
	}
	return mode == "host"
}

func (s *service) hostname() string {
	name := s.text("hostname", s.Container.Settings.Hostname)
	if name != "" && name != label(name) {
		s.note("hostname", "omitted, because a pod's hostname must be a single lowercase DNS label")
		return ""
	}
	return name
}

var domainForm = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$`)

// maxNameServers is the most name servers that a pod may list.
const maxNameServers = 3

func (s *service) hostAliases() (all []Object) {
	var addresses []string
	hosts := map[string][]string{}
	for _, entry := range s.Container.ExtraHosts {
		name, address, _ := strings.Cut(entry, ":")
		if address == "host-gateway" {
			s.note("extra_hosts", "host-gateway has no equivalent; read the node's address from status.hostIP")
			continue
		}
		if name = strings.ToLower(s.text("extra_hosts", name)); !domainForm.MatchString(name) {
			s.note("extra_hosts", "%q is omitted, because it is not a valid host name", name)
			continue
		}
		if hosts[address] == nil {
			addresses = append(addresses, address)
		}
		hosts[address] = append(hosts[address], name)
	}
	for _, address := range addresses {
		all = append(all, obj("ip", s.text("extra_hosts", address), "hostnames", s.texts("extra_hosts", hosts[address])))
	}
	return all
}

func (s *service) dns() Object {
	set := s.Container.Settings
	var options []Object
	for _, option := range set.DNSOptions {
		name, value, _ := strings.Cut(s.text("dns_opt", option), ":")
		options = append(options, obj("name", name, "value", value))
	}
	if len(set.DNS) > 0 {
		s.note("dns", "the servers are queried only if the cluster's DNS does not respond; configure forwarding there")
	}
	if len(set.DNS) > maxNameServers {
		s.note("dns", "a pod accepts only %d servers, so the others are omitted", maxNameServers)
		set.DNS = set.DNS[:maxNameServers]
	}
	var searches []string
	for _, domain := range set.DNSSearch {
		switch domain = strings.TrimSuffix(strings.ToLower(domain), "."); {
		case domainForm.MatchString(domain):
			searches = append(searches, s.text("dns_search", domain))
		case domain != "":
			s.note("dns_search", "%q is omitted, because it is not a valid domain", s.text("dns_search", domain))
		}
	}
	return obj("nameservers", s.texts("dns", set.DNS), "searches", searches, "options", options)
}

var annotationForm = regexp.MustCompile(`^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$`)

// annotations returns the container's labels and annotations. Kubernetes labels
// are too restricted to hold them.
func (s *service) annotations() Object {
	all := map[string]string{}
	for n, from := range []map[string]string{s.Container.Labels, s.Container.Settings.Annotations} {
		key := []string{"labels", "annotations"}[n]
		for name, value := range from {
			if name = s.text(key, name); annotationForm.MatchString(name) {
				all[name] = s.text(key, value)
			} else {
				s.note(key, "%q is omitted, because it is not a valid annotation name", name)
			}
		}
	}
	return sorted(all)
}

// id returns a numeric user or group ID. ok is false for a name.
func (s *service) id(key, name string) (id int64, ok bool) {
	if name = s.text(key, name); name == "root" {
		return 0, true
	}
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil && name != "" {
		s.note(key, "omitted, because Kubernetes requires numeric IDs; add them to the securityContext")
	}
	return id, err == nil
}

func (s *service) podSecurity() (out Object) {
	user, group, _ := strings.Cut(s.Container.User, ":")
	if uid, ok := s.id("user", user); ok {
		out = obj("runAsUser", always{uid})
	} else if user != "" {
		// The image's default user may be root, which the file rules out.
		out = obj("runAsNonRoot", true)
	}
	if gid, ok := s.id("user", group); ok {
		// fsGroup lets the user write to new volumes, which root owns.
		out = append(out, obj("runAsGroup", always{gid}, "fsGroup", gid, "fsGroupChangePolicy", when(gid > 0, "OnRootMismatch"))...)
	}
	var groups []int64
	for _, name := range s.Container.Settings.GroupAdd {
		if gid, ok := s.id("group_add", name); ok {
			groups = append(groups, gid)
		}
	}
	var sysctls []Object
	for _, name := range slices.Sorted(maps.Keys(s.Container.Settings.Sysctls)) {
		sysctls = append(sysctls, obj("name", s.text("sysctls", name), "value", s.text("sysctls", s.Container.Settings.Sysctls[name])))
		s.note("sysctls", "the kubelet rejects most sysctls unless it lists them in allowedUnsafeSysctls")
	}
	return append(out, obj("supplementalGroups", groups, "sysctls", sysctls)...)
}

func (s *service) containerSecurity() Object {
	c := s.Container
	capabilities := func(key string, names []string) (all []string) {
		for _, name := range names {
			all = append(all, s.text(key, strings.TrimPrefix(strings.ToUpper(name), "CAP_")))
		}
		return all
	}
	add := capabilities("cap_add", c.CapAdd)
	out := obj("privileged", c.Settings.Privileged, "readOnlyRootFilesystem", c.ReadOnly, "capabilities", obj("add", add, "drop", capabilities("cap_drop", c.CapDrop)))
	// Docker applies its seccomp profile by default, but Kubernetes does not.
	seccomp := when(!c.Settings.Privileged, "RuntimeDefault")
	appArmor := ""
	restricted := false
	for _, option := range c.SecurityOpt {
		switch strings.Replace(option, ":", "=", 1) {
		case "no-new-privileges", "no-new-privileges=true":
			// Kubernetes rejects the combination with these privileges.
			if restricted = !c.Settings.Privileged && !slices.Contains(add, "SYS_ADMIN"); !restricted {
				s.note("security_opt", "no-new-privileges cannot be combined with privileged or SYS_ADMIN")
			}
		case "no-new-privileges=false":
		case "seccomp=unconfined":
			seccomp = "Unconfined"
		case "apparmor=unconfined":
			appArmor = "Unconfined"
		default:
			s.note("security_opt", "install custom profiles and labels on the nodes, and add them to the securityContext")
		}
	}
	out = append(out, when(restricted, obj("allowPrivilegeEscalation", always{false}))...)
	return append(out, obj("seccompProfile", obj("type", seccomp), "appArmorProfile", obj("type", appArmor))...)
}

// nodeLabel is the label that holds a node's name.
const nodeLabel = "kubernetes.io/hostname"

var labelValueForm = regexp.MustCompile(`^[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$`)

// nodeLabelPart returns the key or the value of a host's label in a form that Kubernetes accepts.
func (s *service) nodeLabelPart(part string, form *regexp.Regexp) string {
	text := s.text("deploy", part)
	if form.MatchString(part) {
		return text
	}
	s.note("deploy.placement", "%q is not valid in a node's label, so the manifests use %q", text, label(text))
	return label(text)
}

// affinity returns the rules for the pod's node. shared lists the claims that
// all their pods must use from the same node.
func (s *service) affinity(shared []string) Object {
	const required = "requiredDuringSchedulingIgnoredDuringExecution"
	var conditions, together []Object
	for _, k := range s.Placement.Constraints {
		conditions = append(conditions, obj(
			"key", s.nodeLabelPart(cmp.Or(k.Label, nodeLabel), annotationForm), "operator", when(k.Not, "Not")+"In",
			"values", []string{s.nodeLabelPart(k.Value, labelValueForm)},
		))
		s.note("deploy.placement.constraints", "give the nodes the same labels and names as the hosts")
	}
	for _, claim := range shared {
		together = append(together, obj("labelSelector", obj("matchLabels", obj(claimLabel(claim), "true")), "topologyKey", nodeLabel))
	}
	if s.Placement.MaxPerHost > 1 {
		s.note("deploy.placement.max_replicas_per_node", "Kubernetes can limit a service only to one pod per node")
	}
	apart := []Object{obj("labelSelector", s.selector(), "topologyKey", nodeLabel)}
	return obj(
		"nodeAffinity", when(len(conditions) > 0, obj(required, obj("nodeSelectorTerms", []Object{obj("matchExpressions", conditions)}))),
		"podAffinity", obj(required, together), "podAntiAffinity", when(s.Placement.MaxPerHost == 1, obj(required, apart)),
	)
}

func (s *service) spread() (all []Object) {
	for _, key := range s.Placement.Spread {
		all = append(all, obj(
			"maxSkew", 1, "topologyKey", s.nodeLabelPart(key, annotationForm), "whenUnsatisfiable", "ScheduleAnyway", "labelSelector", s.selector(),
		))
	}
	return all
}

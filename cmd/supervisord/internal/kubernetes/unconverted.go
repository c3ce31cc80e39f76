package kubernetes

import (
	"reflect"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// gap is a field of the spec that has no equivalent. key is its compose key,
// relative to the service if the field belongs to one.
type gap struct{ key, advice string }

const (
	byNode       = "configure it on the nodes"
	noEquivalent = "no equivalent"
	noRollback   = "Kubernetes never pauses or rolls back a failed rollout; use a tool such as Argo Rollouts or Flagger"
)

// gaps maps the fields of state.Spec that are not converted to their gaps. It has only the fields that
// several keys set, or whose default needs no note. listUnhandled reports all other keys.
func gaps() map[string]gap {
	all := map[string]gap{"Volumes.Labels": {"volumes", "labels are not converted"}}
	for path, g := range serviceGaps() {
		all["Services."+path] = g
	}
	for path, key := range settingsGaps() {
		all["Services.Container.Settings."+path] = gap{key, noEquivalent}
	}
	return all
}

func serviceGaps() map[string]gap {
	return map[string]gap{
		"DependsOn": {"depends_on", "Kubernetes starts all pods at the same time; make the service retry, or add an init container"},
		"Idle":      {"x-autoscale.min", "an HPA keeps at least one pod; KEDA and Knative scale to zero"},
		"Parking":   {"x-autoscale.park", "pods cannot be parked; raise minReplicas instead"},

		"MountedFiles": {"volumes", "changes to a mounted file stay on one node; move the file to a volume"},

		"Update.Monitor":         {"deploy.update_config.monitor", noRollback},
		"Update.OnFailure":       {"deploy.update_config.failure_action", noRollback},
		"Update.MaxFailureRatio": {"deploy.update_config.max_failure_ratio", noRollback},

		"Container.Ulimits":             {"ulimits", byNode},
		"Container.Logging":             {"logging", byNode},
		"Container.Resources.PidsLimit": {"pids_limit", byNode},
		"Container.StopSignal":          {"stop_signal", "set STOPSIGNAL in the image"},
		"Container.PostStart":           {"post_start", "add the command to the container's lifecycle.postStart"},
		"Container.PreStop":             {"pre_stop", "add the command to the container's lifecycle.preStop"},
		"Container.Files.UID":           {"secrets", "root owns the files from a Secret; check that the user can read them"},
		"Container.Files.GID":           {"secrets", "root owns the files from a Secret; check that the user can read them"},
		"Container.Mounts.SELinux":      {"volumes", "set SELinux labels in the securityContext"},
		"Container.Mounts.TmpfsMode":    {"volumes", "an emptyDir has no mount options other than its size"},
		"Container.Networks.IPv4":       {"networks", "pods have no fixed addresses"},
		"Container.Networks.IPv6":       {"networks", "pods have no fixed addresses"},
		"Container.Settings.Runtime":    {"runtime", "create a RuntimeClass and set runtimeClassName"},
		"Container.Settings.Devices":    {"devices", "use a device plugin"},
		"Container.Settings.GPUs":       {"gpus", "install the vendor's device plugin and add a limit such as nvidia.com/gpu"},
	}
}

// settingsGaps maps the fields of state.Settings that have no equivalent to
// their keys.
func settingsGaps() map[string]string {
	return map[string]string{
		"Domainname": "domainname", "DeviceRules": "device_cgroup_rules", "UTS": "uts", "UserNS": "userns_mode", "Cgroup": "cgroup",
		"CgroupParent": "cgroup_parent", "MemorySwap": "memswap_limit",
		"Swappiness": "mem_swappiness", "CPUShares": "cpu_shares", "CPUSet": "cpuset",
		"OOMScoreAdjust": "oom_score_adj", "OOMKillDisable": "oom_kill_disable", "StorageOptions": "storage_opt",
	}
}

// listUnconverted adds a note for each gap whose field is set.
func (c *converter) listUnconverted() {
	all := gaps()
	list := func(prefix, path string, value reflect.Value) {
		walk(path, value, func(path string, set bool) bool {
			g, found := all[path]
			if found && set {
				c.note(prefix+g.key, "%s", g.advice)
			}
			return !found && path != "Services"
		})
	}
	list("", "", reflect.ValueOf(c.Spec))
	for name, s := range c.Spec.Services {
		list("services."+name+".", "Services", reflect.ValueOf(s))
	}
	for key, n := range c.Spec.Networks {
		if len(c.Spec.Networks) > 1 || !reflect.DeepEqual(n, state.Network{Name: n.Name}) {
			c.note("networks."+key, "all pods share one network without restrictions; isolate them with NetworkPolicies")
		}
	}
}

// walk calls visit with the path of every field below v, and with whether the
// field is set. If visit returns false, walk skips the fields below that field.
// Paths omit embedded structs, indexes and map keys.
func walk(path string, v reflect.Value, visit func(path string, set bool) bool) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			walk(path, v.Elem(), visit)
		}
	case reflect.Slice, reflect.Map:
		for _, item := range v.Seq2() {
			walk(path, item, visit)
		}
	case reflect.Struct:
		for f, value := range v.Fields() {
			below := strings.TrimPrefix(path+"."+f.Name, ".")
			if f.Anonymous {
				walk(path, value, visit)
			} else if f.IsExported() && visit(below, !value.IsZero()) {
				walk(below, value, visit)
			}
		}
	}
}

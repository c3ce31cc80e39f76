package compose

import (
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/internal/state"
)

// This file warns about keys that have no effect with certain values or in certain
// combinations. test/conformance checks that no key is dropped without a warning.

// noEffectUnless returns a shape that warns about any valid value but the default.
func noEffectUnless(usual string, valid shape, why string) shape {
	return func(r *report, p place, v *value) {
		valid(r, p, v)
		if v.kind != nullKind && !strings.EqualFold(v.text, usual) && !r.isBad(p) {
			r.warn(p, "has no effect: "+why)
		}
	}
}

// warnAttachable warns about the only driver whose networks are not always attachable.
func warnAttachable(r *report, p place, network *value) {
	driver := network.get("driver")
	attachable := network.get("attachable")
	if driver != nil && driver.text == "overlay" && attachable != nil && network.get("external") == nil {
		r.warn(p.child("attachable"), "has no effect: create the overlay network with docker network create --attachable, and set external: true")
	}
}

// warnIgnored warns about the ignored settings of a service.
func (b *builder) warnIgnored(p place, s state.Service, config types.ServiceConfig) {
	if config.CPUPeriod != 0 && config.CPUQuota <= 0 {
		b.warn(p.child("cpu_period"), "has no effect without cpu_quota")
	}
	if b.value(p.child("mem_swappiness")) != nil && config.MemSwappiness == 0 {
		b.warn(p.child("mem_swappiness"), "has no effect: 0 selects the host's setting; to disable swap, set memswap_limit to the memory limit")
	}
	if config.StopGracePeriod != nil && *config.StopGracePeriod == 0 {
		b.warn(p.child("stop_grace_period"), "has no effect: 0 selects the default period; use 1s for a quick stop")
	}
	for _, v := range config.Volumes {
		if v.Bind != nil && v.Bind.SELinux != "" && !bool(v.Bind.CreateHostPath) {
			b.warn(b.mountPath(p.child("volumes"), v), "create_host_path: false has no effect with selinux: the engine creates a missing directory")
		}
	}
	b.warnRestartPolicy(p, s, config)
	b.checkVolumesFrom(p, config)
}

func (b *builder) warnRestartPolicy(p place, s state.Service, config types.ServiceConfig) {
	limit := p.child("restart")
	if config.Deploy != nil && config.Deploy.RestartPolicy != nil {
		at := p.child("deploy", "restart_policy")
		known := []string{"", "any", "none", types.RestartPolicyOnFailure, types.RestartPolicyAlways, types.RestartPolicyUnlessStopped}
		switch condition, written := config.Deploy.RestartPolicy.Condition, b.value(limit); {
		case !slices.Contains(known, condition):
			b.warn(at.child("condition"), quote(condition)+" is treated as any: expected none, on-failure or any")
		case written != nil && written.text != config.Restart:
			b.warn(limit, "has no effect: deploy.restart_policy takes precedence; set only one of the two")
		}
		if config.Deploy.RestartPolicy.MaxAttempts != nil {
			limit = at.child("max_attempts")
		}
	}
	if _, attempts := restartOf(config); attempts > 0 && (s.Job == nil || s.Job.Endless) {
		b.warn(limit, "the number of attempts has no effect: it applies only to jobs, and a failed instance of any other service is always replaced")
	}
}

// checkVolumesFrom rejects volumes_from if docker compose would share more than volumesOf does.
func (b *builder) checkVolumesFrom(p place, config types.ServiceConfig) {
	anonymous := func(v types.ServiceVolumeConfig) bool { return v.Type == types.VolumeTypeVolume && v.Source == "" }
	for i, from := range config.VolumesFrom {
		name, _, _ := strings.Cut(from, ":")
		other, ok := b.project.Services[name]
		if ok && (len(other.Volumes) == 0 || len(other.VolumesFrom) > 0 || slices.ContainsFunc(other.Volumes, anonymous)) {
			b.path(p.child("volumes_from", index(i)), "this would share only the named volumes and bind mounts that "+quote(name)+" lists in volumes",
				"a named volume that both services mount")
		}
	}
}

// warnIgnoredBuildKeys warns about the build keys that deploy --build rejects or ignores.
func (b *builder) warnIgnoredBuildKeys(build Build, v *value) {
	p := place{"services", build.Service, "build"}
	for _, key := range build.Unknown {
		if !strings.HasPrefix(key, "x-") {
			b.warn(p.child(key), "not supported by --build: build the image with docker build and deploy it by name")
		}
	}
	for i, secret := range v.get("secrets").list() {
		for _, key := range []string{"uid", "gid", "mode"} {
			if secret.get(key) != nil {
				b.warn(p.child("secrets", index(i), key), "has no effect: set it in the Dockerfile, with RUN --mount=type=secret")
			}
		}
	}
}

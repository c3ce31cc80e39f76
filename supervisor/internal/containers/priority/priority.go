// Package priority makes the kernel prefer permanent projects to previews and rehearsals.
package priority

import "github.com/supervisord/supervisord/supervisor/state"

const (
	// previewShares is the kernel's minimum, and becomes a weight of 1 with cgroup v2. The weights of all
	// previews add up, and compete with the default of 100 that nginx and the daemon have.
	previewShares = 2
	// previewOOMScore is the kernel's maximum, which outweighs the memory usage of any other process.
	previewOOMScore = 1000
)

// Container returns the definition with which a service's containers are created and resized. The
// priority is not part of the spec, so it changes no hash and replaces no instance.
func Container(c state.Cluster, s state.Service) state.Container {
	if c.InPreview(s.Name) {
		return Lowest(s.Container)
	}
	return s.Container
}

// Lowest returns a definition with the priority of a preview.
func Lowest(k state.Container) state.Container {
	// A resize would turn a CPU reservation into a weight.
	k.Resources.CPUReservation = 0
	k.Settings.CPUShares = previewShares
	k.Settings.OOMScoreAdjust = previewOOMScore
	k.Settings.OOMKillDisable = false
	return k
}

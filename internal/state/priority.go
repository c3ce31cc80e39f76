package state

// This file makes the kernel prefer permanent projects to previews and rehearsals.

const (
	// previewShares is the kernel's minimum, and becomes a weight of 1 with cgroup v2. The weights of all
	// previews add up, and compete with the default of 100 that nginx and the daemon have.
	previewShares = 2
	// previewOOMScore is the kernel's maximum, which outweighs the memory usage of any other process.
	previewOOMScore = 1000
)

// WithPriority returns the definition with which a service's containers are created and resized. The
// priority is not part of the spec, so it changes no hash and replaces no instance.
func WithPriority(c Cluster, s Service) Container {
	if c.InPreview(s.Name) {
		return WithLowestPriority(s.Container)
	}
	return s.Container
}

// WithLowestPriority returns a definition with the priority of a preview.
func WithLowestPriority(k Container) Container {
	// A resize would turn a CPU reservation into a weight.
	k.Resources.CPUReservation = 0
	k.Settings.CPUShares = previewShares
	k.Settings.OOMScoreAdjust = previewOOMScore
	k.Settings.OOMKillDisable = false
	return k
}

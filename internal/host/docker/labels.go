package docker

// Labels on each of our containers. Networks and volumes that we create carry
// LabelCluster too.
const (
	// LabelCluster is the ID of the owning cluster.
	LabelCluster = "io.supervisord.cluster"
	// LabelService is the service's name in the compose file.
	LabelService = "io.supervisord.service"
	// LabelInstance is the instance's ID in the state.
	LabelInstance = "io.supervisord.instance"
	// LabelRevision is the hash of the definition that the container was
	// created from.
	LabelRevision = "io.supervisord.revision"
	// LabelScratch is the ID of the cluster that owns a restore test container,
	// and LabelTask is the task that it was created for. Such a container has
	// no LabelCluster, because it is not an instance and agents must ignore it.
	LabelScratch = "io.supervisord.scratch"
	LabelTask    = "io.supervisord.task"
	// LabelPort is the container port published for the load balancer, if any.
	LabelPort = "io.supervisord.port"
	// labelBalanced is "true" if the container was created without its service's DNS names.
	labelBalanced = "io.supervisord.balanced"
)

package compose

// Side describes the side project that a file is parsed for. The services in its Spec have
// qualified names. Problems, warnings and builds use the names in the file.
type Side struct {
	// Name replaces the name key and COMPOSE_PROJECT_NAME.
	Name string
	// Preview is set if the project expires.
	Preview bool
	// Restricted rejects the keys that give access to a host or to another project. Bind mounts must
	// then be stored with the revision, which only Gather does.
	Restricted bool
}

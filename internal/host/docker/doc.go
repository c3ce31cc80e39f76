// Package docker wraps one host's Docker engine for the agent. It creates,
// starts, stops and removes containers, reports their events, and runs commands
// in them. It is the only package that imports the Docker client, and it hides
// the differences between Docker versions.
//
// The package never decides what should run, and never modifies a container
// that lacks its cluster's ID as a label. Every call that names a container
// inspects it first and then acts on its full ID, whose labels cannot change.
// There are two exceptions: the container that the operator names in the
// configuration (NginxContainer), which receives commands and signals, and
// containers that the replicated state lists as adopted (Options.Adopted),
// which carry another tool's labels. Other containers are only inspected, to
// find out what they are and what they hold.
//
// # Labels
//
// The docker compose labels (com.docker.compose.project and .service) are not
// set. With them, `docker compose down` or `up --remove-orphans` for the same
// project would treat our containers as its own and remove them. Networks and
// volumes use docker compose's names, so both tools find the same data.
//
// # Pulling
//
// A missing image is pulled with the credentials that docker login has stored
// on the host.
package docker

// Package compose reads the operator's docker-compose.prod.yml. It converts the
// file to a state.Spec, or reports each problem with its line.
//
// Standard keys mean what they do in docker compose, because its library,
// compose-go, does the loading: interpolation, anchors, merge keys, extends,
// and short and long forms. supervisord's keys are extensions (x-autoscale,
// x-ingress and x-database in a service, x-supervisor at the top level), so the
// same file still works with docker compose.
//
// Keys that Docker supports are honored. Keys that make no difference here are
// accepted, with a warning if an operator might expect an effect. Keys that
// cannot be honored are rejected with the reason and an alternative.
//
// All problems in a file are reported together, each as an *Error with file,
// line and column. A file with any problem yields no Project.
//
// # Differences from docker compose
//
//   - Containers are named SERVICE-1, SERVICE-2 and so on; container_name is an
//     alias on the service's networks.
//   - restart: always and unless-stopped describe what supervisord does anyway.
//   - A deploy.replicas outside the bounds of x-autoscale is rejected rather
//     than clamped, because only the author can resolve the contradiction.
//   - An unset variable yields an empty string and a warning, as in docker
//     compose. For env files the warning omits the variable name, because the
//     text after a "$" may be part of a password.
//   - "~" and ${HOME} are the daemon's home directory, /root, and ${PWD} is the
//     file's directory, regardless of where docker compose would be run.
//   - The files of secrets and configs must exist when the compose file is
//     read.
//
// # Secrets
//
// A Spec is secret. It holds the environment of services, and the secrets and
// configs that are given inline or as a variable. Parse records only the paths
// of files. Gather also stores their contents in Spec.Inputs, unless a file
// sets x-local or is too large.
//
// The package never contacts Docker and never modifies a file.
//
// # Files
//
// Start with parse.go and keys.go, which has the table of keys.
//
//   - Reading YAML: syntax.go, resolve.go, merge.go, include.go, extends.go, substitution.go and load.go.
//   - Checking values: check.go, scalars.go and shapes.go. semantics.go checks combinations, advice.go and
//     ignored.go warn, and error.go and conceal.go report.
//   - Building the spec: spec.go, container.go, settings.go and hash.go.
//   - Extensions: a file named after the key, such as autoscale.go, ingress.go, backup.go and notify.go.
//   - Files and variables: collect.go on the client, gather.go on the daemon, envfile.go and mounted_files.go.
//   - Side projects: side.go, previews.go, allowlist.go and restrict_*.go.
//   - Changing a file's text: edit*.go.
package compose

// Package state defines a cluster's replicated state: its hosts, services,
// instances and events.
//
// A Cluster is an immutable value. It changes only through Apply, a pure
// function of the previous cluster and the commands, so every host that applies
// the same Raft log holds the same bytes. Times, IDs and choices are carried in
// the commands. Nothing here reads a clock, uses randomness or depends on map
// order.
//
// The package makes no decisions and does not access Docker, files or the
// network.
//
// # Files
//
// Start with cluster.go, command.go and apply.go. A subject's commands are next to its types.
//
//   - The Raft log: command_table.go lists all commands, format.go gates them by version, and snapshot.go,
//     sealed.go and table*.go store the state.
//   - Definitions: spec.go, container*.go, inputs.go, mounted_files.go, secret.go and sidecar.go.
//   - Instances: instance.go, health.go, exit.go, hook.go, job*.go, worker.go and stop_restart.go.
//   - Scaling: scaling.go, capacity.go, kills.go and sleep*.go.
//   - Releases: release*.go, stage.go, fallback.go, canary.go, resize.go and rollback_*.go.
//   - Requests: routing.go, avoidance.go, names.go, public_address.go, cert.go, tls.go and domain.go.
//   - Hosts: host*.go, admission.go, maintenance.go and reboot.go. The host pool has machine*.go.
//   - Storage: storage*.go, volume*.go, data_*.go, relocate.go and rewind.go. deletion*.go decides what may be deleted.
//   - Backups: task*.go, backup*.go, ledger.go, restore_*.go, recovery.go and rebuild.go. overlap.go has
//     the operations that must not overlap.
//   - PostgreSQL: pair*.go for standbys, and archive*.go for continuous backups.
//   - Side projects: project*.go. Adoption: adoption*.go.
//   - Reporting and access: event.go, alert*.go, silence.go and access.go.
package state

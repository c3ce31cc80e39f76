// Package plan decides what the cluster does next. A round is a pure function
// of the replicated state and the samples that returns commands with reasons.
//
// A round applies each step to its own copy of the state before deciding the
// next, using the same Apply as every host, so its steps are consistent by
// construction.
//
// Code takes no more of the round than it needs. A query takes the state and the
// time. A pass that only proposes steps takes the draft. The methods of round are
// for code that shares the free capacity, the stages or another computed fact.
//
// The package has no side effects, does no I/O and reads no clock.
//
// # Files
//
// Start with round.go, which runs the table in passes.go.
//
//   - The instance count: scale.go, parking.go and sleep*.go.
//   - Reaching that count: reconcile.go, grow.go, work.go, startorder.go, stoporder.go, jobs.go, global.go and sidecars.go.
//   - Placement: place.go, spread.go and groups.go. memory.go orders room.go, eviction.go and displace.go.
//   - Health: health.go, passive.go, contact.go and host_proof.go.
//   - Releases: deploy_queue.go, stages.go, deadlines.go and fallback.go. rollout.go has the verdict, from the
//     evidence of release_*.go, regression.go, failing_routes.go and canary*.go. rollback*.go goes back.
//   - Data: backup_schedule.go, tasks.go, restore*.go, recovery*.go, rebuild.go, standby.go and overlap.go.
//   - Names and certificates: names.go, links.go and certs.go.
//   - Side projects: projects*.go and expiry.go. The host pool: pool*.go.
package plan

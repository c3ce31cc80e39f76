// Package stateformat names the formats of the replicated state. A command or field takes effect
// only once every host supports the format that introduced it.
package stateformat

// Each format is named after its main addition. The numbers are stored, so they never change.
const (
	// Initial has hosts, instances and rollouts.
	Initial = 1
	// Tasks adds backups, certificates, canaries, adoption and health reports.
	Tasks = 2
	// Operations adds jobs, parking, restarts, moves, alerts, the records of host certificates,
	// and the proofs of backups that trusted restores require.
	Operations = 3
	// Files adds files in containers, the status page and corrections of the cluster time.
	Files = 4
	// Facts adds the severity and names of events, and the count that a placement was planned for.
	Facts = 5
	// Lifecycle adds workers, storage records, recoveries, platforms, and reports of slow starts and kills.
	// It also adds empty recoveries, the backup that a recovery fell back to, the reason that a backup
	// cannot be restored, and Host.Superseded.
	Lifecycle = 6
	// Names adds stable addresses, one-off containers, the logs of failed instances, and the event
	// for settings that Docker does not apply.
	Names = 7
	// Sealed adds encrypted revisions with project files, API tokens, standbys and continuous backups.
	Sealed = 8
	// Stages adds the stages of releases, instances of the last good revision during a release,
	// storage groups that are placed and moved together, backup ledgers and timelines.
	Stages = 9
	// Checkouts adds directories, htpasswd files and the provenance of values in revisions, rebuilds,
	// and the limits and fitness of standbys. It omits known file contents from the Raft log.
	Checkouts = 10
	// Capacity adds the capacity estimates of the autoscaler, sidecars, and settings that are written
	// with their former default.
	Capacity = 11
	// HostPool adds the host pool and its machines, side projects, tokens that are limited to side projects, and sleep.
	HostPool = 12
	// DataFacts adds the backups and migrations of a release, the queue of deploys, restores as a stage of
	// a rollback, the server version that last wrote a volume, and the identity of a backup's store.
	DataFacts = 13
	// Maintenance adds rounds of maintenance, planned reboots, and the times of drains and of the public address.
	// It also adds the declaration of previews, and the protections of sleeping services.
	Maintenance = 14
	// Work adds lifecycle hooks, reports of work in progress, and exits that count as no failure.
	Work = 15
	// Billing adds the host pool's own ID, and the machines that were billed without serving.
	Billing = 16
	// Migrations adds the limits of migrations, the tokens that may rehearse them, and customer domains.
	// It also adds the phase that a failure applies to.
	Migrations = 17
	// Avoidance adds the instances that nginx avoids, and the old instances that a release holds in reserve.
	Avoidance = 18
	// HostProofs adds the faults of failures. Its hosts filter their ports, and prove themselves after maintenance.
	HostProofs = 19
	// Throughput adds capacities in requests per second, more reasons for scaling decisions, and a drain time that
	// is written with its default. It also adds partial rollbacks, canceled tasks, and the check of a primary's
	// WAL before its start.
	Throughput = 20
	// Calls adds sites that serve the calls of other containers, and releases that accept errors. Its leaders
	// understand samples of 4xx responses.
	Calls = 21
	// ImageFiles adds files that nginx serves from an image, and each host's reports on its copies of them and on
	// the databases that it cannot reach.
	ImageFiles = 22
	// SafeDefaults adds the hostnames of stateful services, and backups before migrations.
	SafeDefaults = 23
	// ExactDeploys adds what makes a deploy's result agree with its files.
	ExactDeploys = 24
	// Sets adds the restore of all stores of a project at once. Its hosts send backups to each other.
	Sets = 25
	// UnchangedJobs dates a migration by the revision that last changed its job, instead of by the active revision.
	UnchangedJobs = 26
	// JobsSince records that revision in each release, so that it outlasts the releases in between.
	JobsSince = 27
)

// Floor is the oldest format with which this version can share a cluster, and FloorVersion is the
// release that has it. Stored data of every format still opens.
const (
	Floor        = ImageFiles
	FloorVersion = "1.0.0-rc.1"
)

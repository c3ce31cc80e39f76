package reference

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/problems"
)

// kinds returns a short description of each kind of problem.
func kinds() map[problems.Key]string {
	return map[problems.Key]string{
		problems.HostLost:            "a host is unreachable from the other hosts",
		problems.HostCPU:             "CPU usage of a host",
		problems.HostMemory:          "memory usage of a host",
		problems.HostDisk:            "usage of the disk that holds the daemon's state or Docker's data",
		problems.MaintenanceFailed:   "a round of updates and reboots has stopped at a host",
		problems.RebootNeeded:        "an update has waited a week for a reboot",
		problems.DiskFilling:         "a disk will soon be full, or lacks the space to restore or test a backup",
		problems.HostNeeded:          "CPU usage has been growing for days, and the cluster will soon run out",
		problems.RemovalStuck:        "a live host has not finished removing a side project",
		problems.PoolFailing:         "the host pool cannot add, list, drain or delete machines",
		problems.ClockSkew:           "a host's clock is wrong",
		problems.HostTooOld:          "a host's version is too old to share a cluster with this version",
		problems.StateDiffers:        "a host's copy of the state differs from the other hosts'",
		problems.LoopStalled:         "a daemon is running but not making progress",
		problems.EngineDown:          "the container engine is not responding",
		problems.NginxDown:           "nginx is not responding",
		problems.NginxFull:           "nginx is refusing requests because it has run out of connections or file descriptors",
		problems.CannotSleep:         "sites stay awake because a host cannot queue their requests",
		problems.EarlyHints:          "pages that send 103 Early Hints do not load over HTTP/2",
		problems.UntrustedProxy:      "most requests come from a proxy that is not in `trusted_proxies`",
		problems.NginxOutdated:       "nginx cannot be reloaded",
		problems.PortsUnfiltered:     "a host cannot restrict its internal ports to the cluster's hosts",
		problems.PathMTU:             "the network between two hosts drops large packets",
		problems.ConntrackFull:       "the kernel's connection table is nearly full",
		problems.AddressStale:        "the public address cannot be pointed at the healthy hosts",
		problems.NameDown:            "the load balancer of a service's name does not work",
		problems.LinkDown:            "a service cannot be reached from another host",
		problems.SpecRejected:        "an edit of the compose file is invalid",
		problems.RolloutPaused:       "a release has stalled, or failed and was not rolled back",
		problems.AdoptionPending:     "docker compose is running a service from the compose file",
		problems.ServiceDown:         "no instance is ready, or all are unhealthy",
		problems.ServiceIncomplete:   "fewer instances than desired, because they fail or the hosts lack capacity",
		problems.CrashLoop:           "instances fail three times in a row",
		problems.InstancesAvoided:    "nginx avoids instances whose requests fail, hang or are slow",
		problems.Overloaded:          "a site gets more requests than it can serve, and nginx queues the excess",
		problems.InstancesUnhealthy:  "some instances fail their health check",
		problems.ServiceAtMax:        "the load needs more instances than `x-autoscale.max`",
		problems.Bottleneck:          "requests are waiting, and more instances did not serve more of them",
		problems.LatencyUnmet:        "a latency objective is missed, and more instances did not change that",
		problems.HostFull:            "the load needs more instances, but no host has spare CPU",
		problems.ErrorRatio:          "percentage of responses with a 5xx status",
		problems.Imbalance:           "one instance of a service is near its CPU or memory limit while the others use less than half as much",
		problems.RouteBroken:         "a route that worked has failed nearly every time since a release",
		problems.MemoryNotShared:     "a service scales on memory, but scaling out does not reduce its memory usage",
		problems.Leak:                "an instance's memory grows over time regardless of load",
		problems.Latency:             "95th percentile response time",
		problems.FilesMissing:        "a host cannot copy the files that nginx serves from an image",
		problems.LimitExceeded:       "nginx has recently failed a request for its size or its duration",
		problems.CannotServe:         "a host reaches no instance of the sites that other hosts serve",
		problems.SiteRejected:        "nginx rejects the configuration of a service",
		problems.MetricUnknown:       "a service's custom scaling metric cannot be read",
		problems.JobFailed:           "a job has failed",
		problems.JobMissed:           "a scheduled job did not start at its scheduled time",
		problems.OutOfMemory:         "processes in running instances were killed for memory three times in ten minutes",
		problems.SlowStart:           "an instance is still starting after `x-deploy.ready_within`",
		problems.ServiceExited:       "a service without `restart` exited with code 0 after running for longer than `above`",
		problems.ActionPending:       "other work is due but blocked",
		problems.ImageMissing:        "the image of a running instance or a scheduled job is missing from its host",
		problems.CertificateMissing:  "a hostname has no valid certificate",
		problems.DomainsUnknown:      "the application's list of customer domains cannot be read or is rejected",
		problems.DomainsShrank:       "the list of customer domains has lost half of its names",
		problems.DomainsExpiring:     "the renewals of many customer domains fail together",
		problems.DomainsOffline:      "a host's nginx serves none of the customer domains",
		problems.DomainsFailing:      "orders for customer domains keep failing for a reason that the customers cannot fix",
		problems.CertificateExpiring: "a certificate is overdue for renewal",
		problems.ConnectionsHigh:     "a database is near its connection limit",
		problems.StandbyNotReady:     "a database has no standby that could take over",
		problems.StandbyLag:          "a standby replays changes late",
		problems.PoolsTooLarge:       "a database would exceed its connection limit if a service scaled to its maximum",
		problems.DatabaseLocked:      "sessions wait for a lock in a PostgreSQL database while a job runs",
		problems.CollationChanged:    "the collation version of a PostgreSQL database has changed, so its text indexes may be corrupt",
		problems.DatagramsLost:       "a service needs UDP between hosts, which is not supported",
		problems.StorageSplit:        "services that share storage run on different hosts",
		problems.RollbackPartial:     "a rollback has left a service as it was",
		problems.DataRewound:         "the data of a service has gone back in time, as after booting a snapshot",
		problems.StorageMissing:      "a volume or directory that held the data of a service is gone or empty",
		problems.DatabaseDown:        "a database does not accept connections",
		problems.RecoveryNotReady:    "a host could not recover a stateful service: it cannot read the newest backup or get the image",
		problems.BackupFailed:        "the last backup failed",
		problems.BackupDamaged:       "the last backup cannot be restored",
		problems.BackupUnrestorable:  "the database or its account does not allow a restore in place",
		problems.RestoreTestFailed:   "the last restore test failed",
		problems.MigrationMissing:    "restored data lacks a migration of the active revision, or may lack one",
		problems.BackupMissing:       "stored backups or WAL have vanished, or are at a former S3 endpoint",
		problems.BackupPartial:       "a backup is missing from one of its targets",
		problems.ArchiveFailing:      "the write-ahead log of a running database does not reach a target of its continuous backup",
		problems.ArchiveGap:          "recent writes cannot be restored until the next base backup completes",
		problems.BackupsUnreconciled: "a target has backups from another copy of the cluster's state; no backup is deleted",
		problems.BackupShrank:        "a backup has far fewer rows or bytes than the previous one; pruning is paused",
		problems.PrunePending:        "a shorter keep or a jump in time will remove backups within a day",
		problems.PruneFailed:         "old backups cannot be removed",
		problems.BackupOverdue:       "a backup did not start on time",
		problems.BackupUntested:      "no backup has been verified; shown in status but never sent as an alert",
		problems.NotificationFailing: "a receiver is not receiving notifications",
	}
}

// problemKinds lists the kinds of problems with their defaults.
func problemKinds(t *testing.T, b *strings.Builder) {
	t.Helper()
	b.WriteString("\n" +
		"## Kinds of problems\n\n" +
		"The names used in `x-supervisor.alerts`, and how long each problem must last before an alert is raised.\n\n" +
		"| name | problem | for | above |\n" +
		"|---|---|---|---|\n")
	names, rules := problems.Keys()
	for _, name := range names {
		if kinds()[name] == "" {
			t.Errorf("problem %s has no description in problems_test.go", name)
		}
		r, above := rules[name], ""
		switch {
		case r.Unit == problems.Ratio:
			above = fmt.Sprintf("%.0f%%", 100*r.Above)
		case r.Unit == problems.Seconds && r.Above == 0:
			above = "not reported without one"
		case r.Unit == problems.Seconds:
			above = fmt.Sprintf("%.0fs", r.Above)
		}
		fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", name, kinds()[name], r.For, above)
	}
}

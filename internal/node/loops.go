package node

import (
	"slices"

	"github.com/supervisord/supervisord/internal/cluster/follow"
)

// table lists all loops of the daemon, with the state that each loop needs.
func (l Loops) table() []follow.Loop {
	return slices.Concat(l.everyHost(), l.leader(), l.realHost())
}

// everyHost lists the loops of every node, including simulated nodes.
func (l Loops) everyHost() []follow.Loop {
	return []follow.Loop{
		{Name: "registration", Needs: follow.AnyState, Run: l.Registration},
		{Name: "borrowed routes", Needs: follow.AnyState, Run: l.Borrower},
		{Name: "observer", Needs: follow.AnyState, Run: l.Observer},
		{Name: "report sender", Needs: follow.AnyState, Run: l.Reports},
		{Name: "copy of the leader's round", Needs: follow.AnyState, Run: l.LeaderView},
		{Name: "frame copier", Needs: follow.AnyState, Run: l.Frames},
		{Name: "application metrics", Needs: follow.AnyState, Run: l.Metrics},
		{Name: "database monitor", Needs: follow.AnyState, Run: l.Databases},
		{Name: "migration guard", Needs: follow.AnyState, Run: l.Locks},
		{Name: "waker", Needs: follow.AnyState, Run: l.Waker},
		{Name: "pool claim", Needs: follow.AnyState, Step: l.PoolClaim},

		// These loops check the state themselves, because only a part of their work must wait.
		{Name: "agent", Needs: follow.AnyState, Run: l.Agent},
		{Name: "certificates", Needs: follow.AnyState, Run: l.Certs},
		{Name: "files from images", Needs: follow.AnyState, Run: l.ImageFiles},
		{Name: "relays", Needs: follow.AnyState, Run: l.Network},
		{Name: "service names", Needs: follow.AnyState, Run: l.Names},
		{Name: "standbys and leases", Needs: follow.AnyState, Run: l.Pairs},
		{Name: "outdated helpers", Needs: follow.AnyState, Run: l.Helpers},
		{Name: "compose file sync", Needs: follow.AnyState, Run: l.ComposeFile},

		{Name: "tasks", Needs: follow.CaughtUp, Run: l.Tasks},
		{Name: "WAL archiver", Needs: follow.CaughtUp, Run: l.Archiver},
		{Name: "state check", Needs: follow.Current, Step: l.StateCheck},
		{Name: "disk mark", Needs: follow.Current, Step: l.DiskMark},
		{Name: "broken links", Needs: follow.Current, Step: l.LinkReports},
		{Name: "tunnels", Needs: follow.Current, Step: l.Tunnels},
		{Name: "project removal", Needs: follow.Current, Step: l.Removal},
		{Name: "adoption", Needs: follow.Current, Step: l.Adoption},
		{Name: "host maintenance", Needs: follow.Current, Step: l.Maintenance},
	}
}

// leader lists the loops of the leader.
func (l Loops) leader() []follow.Loop {
	return []follow.Loop{
		{Name: "planner", Needs: follow.Leader, Run: l.Planner, Alone: true},
		{Name: "front pages", Needs: follow.Leader, Run: l.FrontPages},
		{Name: "memory forecast", Needs: follow.Leader, Run: l.MemoryForecast},
		{Name: "daily forecast", Needs: follow.Leader, Run: l.DailyForecast},
		{Name: "scaling preview", Needs: follow.Leader, Run: l.ScalingPreview},
		{Name: "alerts", Needs: follow.Leader, Run: l.Alerts},
		{Name: "notifier", Needs: follow.Leader, Run: l.Notifier},
		{Name: "address publisher", Needs: follow.Leader, Run: l.Publisher},
		{Name: "host pool", Needs: follow.Leader, Run: l.Pool},
		{Name: "maintenance rounds", Needs: follow.Leader, Run: l.MaintenanceRounds},
	}
}

// realHost lists the loops that only package daemon provides.
func (l Loops) realHost() []follow.Loop {
	return []follow.Loop{
		{Name: "file watcher", Needs: follow.AnyState, Run: l.FileWatcher},
		{Name: "API", Needs: follow.AnyState, Run: l.API},
		{Name: "peer API", Needs: follow.AnyState, Run: l.PeerAPI},
		{Name: "file server", Needs: follow.AnyState, Run: l.FileServer},
		{Name: "membership", Needs: follow.AnyState, Run: l.Membership},
		{Name: "systemd watchdog", Needs: follow.AnyState, Run: l.Watchdog},
		{Name: "systemd readiness", Needs: follow.AnyState, Run: l.Announce},
		{Name: "host health", Needs: follow.AnyState, Run: l.Health},
		{Name: "Raft log watcher", Needs: follow.AnyState, Run: l.RaftWatch},
		{Name: "one-off container collector", Needs: follow.AnyState, Run: l.OneOffs},
		{Name: "operating system", Needs: follow.AnyState, Step: l.System},
		{Name: "disk watcher", Needs: follow.AnyState, Run: l.Disks},
		{Name: "job images", Needs: follow.AnyState, Run: l.JobImages},
		{Name: "idle watcher", Needs: follow.AnyState, Run: l.Idle},
		{Name: "leadership handover", Needs: follow.AnyState, Run: l.HandOver},
		{Name: "shutdown", Needs: follow.AnyState, Run: l.Shutdown},

		// These loops check the state themselves, because only a part of their work must wait.
		{Name: "mounted files", Needs: follow.AnyState, Step: l.Copies},
		{Name: "port filter", Needs: follow.AnyState, Run: l.Ports},
		{Name: "history", Needs: follow.AnyState, Run: l.History},

		{Name: "rehearsal image collector", Needs: follow.CaughtUp, Step: l.RehearsalImages},
		{Name: "image collector", Needs: follow.Current, Step: l.ImageGC},
		{Name: "network collector", Needs: follow.Current, Step: l.NetworkGC},
		{Name: "tag mover", Needs: follow.Current, Step: l.Tags},
		{Name: "volume meter", Needs: follow.Current, Step: l.VolumeMeter},
		{Name: "unapplied settings", Needs: follow.Current, Step: l.Unapplied},
		{Name: "volumes of sleeping services", Needs: follow.Current, Step: l.KeepVolumes},
		{Name: "images of sleeping services", Needs: follow.Current, Step: l.KeepImages},
	}
}

// Loops has one function for each row of the table. A field is nil if the host lacks the component.
type Loops struct {
	Registration follow.Func
	Borrower     follow.Func
	Observer     follow.Func
	Reports      follow.Func
	LeaderView   follow.Func
	Frames       follow.Func
	Metrics      follow.Func
	Databases    follow.Func
	Locks        follow.Func
	Waker        follow.Func
	PoolClaim    follow.Step
	Agent        follow.Func
	Certs        follow.Func
	Network      follow.Func
	Names        follow.Func
	Pairs        follow.Func
	Helpers      follow.Func
	StateCheck   follow.Step
	DiskMark     follow.Step
	ComposeFile  follow.Func
	Tasks        follow.Func
	ImageFiles   follow.Func
	Archiver     follow.Func
	LinkReports  follow.Step
	Tunnels      follow.Step
	Removal      follow.Step
	Adoption     follow.Step
	Maintenance  follow.Step

	Planner           follow.Func
	FrontPages        follow.Func
	MemoryForecast    follow.Func
	DailyForecast     follow.Func
	ScalingPreview    follow.Func
	Alerts            follow.Func
	Notifier          follow.Func
	Publisher         follow.Func
	Pool              follow.Func
	MaintenanceRounds follow.Func

	FileWatcher     follow.Func
	API             follow.Func
	PeerAPI         follow.Func
	FileServer      follow.Func
	Membership      follow.Func
	Watchdog        follow.Func
	Announce        follow.Func
	Health          follow.Func
	RaftWatch       follow.Func
	OneOffs         follow.Func
	System          follow.Step
	Disks           follow.Func
	JobImages       follow.Func
	Idle            follow.Func
	HandOver        follow.Func
	Shutdown        follow.Func
	Copies          follow.Step
	Ports           follow.Func
	History         follow.Func
	RehearsalImages follow.Step
	ImageGC         follow.Step
	NetworkGC       follow.Step
	Tags            follow.Step
	VolumeMeter     follow.Step
	Unapplied       follow.Step
	KeepVolumes     follow.Step
	KeepImages      follow.Step
}

package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Relocates reports whether a task of this kind moves a service's data to
// another host.
func (k TaskKind) Relocates() bool { return k == TaskMove || k == TaskRecover }

// VacateService stops a service until its task ends. It is proposed once all
// preparation is done and only the data remains to be copied.
type VacateService struct {
	Task    string `json:"task"`
	Service string `json:"service"`
}

func (cmd VacateService) apply(ch *change) error {
	t, ok := ch.Tasks.Get(cmd.Service)
	if !ok || t.ID != cmd.Task || !t.Kind.Relocates() {
		return refuse("task %s was canceled", cmd.Task)
	}
	t.Vacant = true
	ch.Tasks = ch.Tasks.Put(t.Service, t)
	return nil
}

// Vacated returns the task during which no instance of a service may run, if
// there is one.
func Vacated(c Cluster, service string) (Task, bool) {
	t, ok := c.taskOn(service)
	if swap, swapping := c.swapOf(service); swapping && !t.Vacant {
		return swap, true
	}
	return t, ok && t.Vacant
}

// taskOn returns the task of a service, or the move that takes it along.
func (c Cluster) taskOn(service string) (Task, bool) {
	if t, busy := c.Tasks.Get(service); busy {
		return t, true
	}
	return c.MoveOf(service)
}

// beginRelocation assigns a host the task of taking over a service's data.
func (ch *change) beginRelocation(t Task) error {
	s, ok := ch.Spec.Services[t.Service]
	home, has := ch.Homes.Get(t.Service)
	t.Source, t.Vacant = home.Host, t.Kind == TaskRecover
	_, known := ch.FindBackup(t.Backup)
	grouped := t.Kind == TaskMove && ch.Supports(stateformat.Stages)
	switch returned := sourceReturned(ch.Cluster, t); {
	case !ok || !t.canRelocate(s, grouped):
		return refuse("%s is not a stateful service", t.Service)
	case has && home.Host == t.Host:
		return refuse("the data of %s is already on %s", t.Service, t.Host)
	case t.Kind == TaskMove && !has:
		return refuse("%s has no data yet", t.Service)
	case t.Kind == TaskRecover && returned != "":
		return refuse("%s", returned)
	case ch.standbyObstacle(t) != "":
		return refuse("%s", ch.standbyObstacle(t))
	case t.Kind == TaskRecover && !known && !t.Empty && !(t.rebuilds() && ch.AwaitsRebuild(t.Service)):
		return refuse("backup %s not found", t.Backup)
	}
	if grouped {
		if err := ch.beginTransfer(&t); err != nil {
			return err
		}
	}
	if err := ch.endStrandedRestores(t.Service); err != nil {
		return err
	}
	ch.Tasks = ch.Tasks.Put(t.Service, t)
	e := t.relocationEvent(EventDataLeaving)
	if t.Empty && ch.RecoverableByOwners(t.Service) {
		e.Detail = sharedStorageDetail
	}
	ch.event(e)
	return nil
}

// endStrandedRestores fails the restores on a lost host that the recovery of a service replaces. A restore
// from another service's backup would otherwise block both services until that host returns.
func (ch *change) endStrandedRestores(service string) error {
	for t := range ch.Tasks.Values() {
		fromOther := t.Uses() == service && ch.strandedSwap(t) && ch.Supports(stateformat.Avoidance)
		if t.Service != service && !fromOther {
			continue
		}
		if err := (FinishTask{ID: t.ID, Service: t.Service, Error: "its host " + t.Host + " is lost"}).apply(ch); err != nil {
			return err
		}
	}
	return nil
}

// relocationEvent returns an event about a move or a recovery.
func (t Task) relocationEvent(k EventKind) Event {
	e := t.event(k)
	e.Empty = t.Empty
	if t.rebuilds() {
		e.Object = cmp.Or(t.Backup, t.From)
	}
	return e
}

// sourceReturned returns the reason a backup must not replace a service's data,
// which is that the host with the data is available. It returns "" while that
// host is lost or removed.
func sourceReturned(c Cluster, t Task) string {
	h, ok := c.Hosts.Get(t.Source)
	if !ok || h.IsLost() {
		return ""
	}
	return fmt.Sprintf("host %s is there, so its data of %s stays in use", h.Name, t.Service)
}

// Obstacle returns the reason a task can no longer move a service's data, or ""
// if it can.
func (t Task) Obstacle(c Cluster) string {
	home, has := c.Homes.Get(t.Service)
	source, _ := c.Hosts.Get(t.Source)
	switch {
	case has && home.Host != t.Source:
		return fmt.Sprintf("the data of %s is on %s by now", t.Service, home.Host)
	case t.Kind == TaskRecover:
		return sourceReturned(c, t)
	case !has || (source.IsLost() && !c.inFinalCopy(t)):
		return fmt.Sprintf("host %s, which has the data, is lost", t.Source)
	case c.Supports(stateformat.Stages):
		return c.transferObstacle(t)
	}
	return ""
}

// inFinalCopy reports whether nothing writes to the data of a move anymore. Only the destination
// then knows whether its copy is complete, so the loss of the source does not end the move.
func (c Cluster) inFinalCopy(t Task) bool {
	return c.Supports(stateformat.Stages) && t.Vacant && len(c.Remaining(t)) == 0
}

// endRelocation assigns a service's data to its new host if the task succeeded.
// Otherwise it returns the reason the data stays.
func (ch *change) endRelocation(t Task, cmd FinishTask) (failed string) {
	failed = cmp.Or(cmd.Error, t.Obstacle(ch.Cluster))
	left := slices.Collect(ch.Of(t.Service))
	if t.Kind == TaskMove {
		left = ch.Remaining(t)
	}
	for _, i := range left {
		if t.Kind == TaskMove || i.Host != t.Source {
			failed = cmp.Or(failed, i.Name+" is still there")
		}
	}
	e := t.relocationEvent(EventDataMoved)
	e.Detail, e.Duration = cmd.Detail, ch.now.Sub(t.Began)
	if failed != "" {
		e.Kind = EventDataStays
		e.Reason = failed
		e.Detail = ""
		ch.event(e)
		return failed
	}
	if t.Kind == TaskRecover {
		e.Kind = EventDataRecovered
		ch.supersede(t)
		ch.abandonRuns(t.Source, "its host "+t.Source+" is lost")
	}
	for _, i := range left {
		// The instance is on the lost host, which removes its container when it
		// returns.
		ch.Instances = ch.Instances.Delete(i.ID)
	}
	ch.Failures = ch.Failures.Delete(t.Service)
	ch.Homes = ch.Homes.Put(t.Service, Home{Service: t.Service, Host: t.Host})
	ch.moveStorage(t.Service, t.Host, t.Kind == TaskRecover)
	if t.Kind == TaskRecover {
		ch.recordRestore(t)
	}
	ch.endTransfer(t)
	ch.event(e)
	return ""
}

// canRelocate reports whether the task applies to this kind of service. grouped is set if
// the task moves an entire storage group.
func (t Task) canRelocate(s Service, grouped bool) bool {
	startsEmpty := t.Empty && s.HasHome()
	movesGroup := grouped && s.OneHost
	if s.Stateful || startsEmpty || movesGroup {
		return true
	}
	return t.Kind == TaskRecover && s.OneHost && s.Backup.SwapsStorage()
}

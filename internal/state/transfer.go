package state

import (
	"fmt"
	"path"
	"slices"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// TransferDir is the directory in which the helper containers of a move mount storage. If the
// target of a mount is in it, the copy is matched by that target instead of the source.
const TransferDir = "/supervisord-data"

// Transfer is what a move takes to another host.
type Transfer struct {
	// With lists the other services that move, including removed ones whose storage is still mounted.
	With []string `json:"with,omitempty"`
	// Storage lists the volumes and outermost directories to copy.
	Storage []Mount `json:"storage,omitempty"`
	// Joined lists the part of Storage that the destination also has. The services switch to the
	// destination's copy, and theirs is stored alongside it; see Task.CopyOf.
	Joined []Mount `json:"joined,omitempty"`
}

// TransferOf returns what moves with a service: the part of its storage group that is on the
// same host, and the members that have no home.
func (c Cluster) TransferOf(service, to string) (t Transfer) {
	c = c.For(service)
	from := c.HomeOf(c.Spec.Services[service])
	var written, there []Mount
	for _, name := range c.Spec.StorageGroupOf(service) {
		s := c.Spec.Services[name]
		switch c.HomeOf(s) {
		case from:
			written = append(written, c.Spec.WrittenBy(name)...)
		case to:
			there = append(there, c.Spec.WrittenBy(name)...)
			continue
		case "":
		default:
			continue
		}
		t.With = append(t.With, name)
		for _, left := range c.leftFor(s) {
			if left.Host != from {
				continue
			}
			t.With = append(t.With, left.Service)
			for _, v := range c.currentStorage(left.Service) {
				written = append(written, v.Mount())
			}
		}
	}
	slices.Sort(t.With)
	t.With = slices.DeleteFunc(slices.Compact(t.With), func(name string) bool { return name == service })
	if len(t.With) == 0 {
		t.With = nil
	}
	for _, m := range outermost(written) {
		m = Mount{Type: m.Type, Source: path.Clean(m.Source), Target: m.Target, MustExist: m.MustExist}
		t.Storage = append(t.Storage, m)
		if slices.ContainsFunc(there, m.Contains) {
			t.Joined = append(t.Joined, m)
		}
	}
	return t
}

// outermost returns the mounts without duplicates and without directories inside other ones.
func outermost(mounts []Mount) (all []Mount) {
	for n, m := range mounts {
		nested := slices.ContainsFunc(mounts, func(o Mount) bool { return o.Contains(m) && !m.Contains(o) })
		if !nested && !m.Within(mounts[:n]) {
			all = append(all, m)
		}
	}
	return all
}

// CopyOf returns the volume or directory on the destination into which a move copies storage.
func (t Task) CopyOf(m Mount) Mount {
	if slices.Contains(t.Transfer.Joined, m) {
		m.Source = m.Source + "_from_" + t.Source
		m.MustExist = false
	}
	return m
}

// Services returns the service of a task, followed by those that move with it.
func (t Task) Services() []string { return append([]string{t.Service}, t.Transfer.With...) }

// MoveOf returns the move that takes a service to another host, alone or with its group.
func (c Cluster) MoveOf(service string) (Task, bool) {
	for t := range c.Tasks.Values() {
		if t.Kind == TaskMove && (t.Service == service || slices.Contains(t.Transfer.With, service)) {
			return t, true
		}
	}
	return Task{}, false
}

// Remaining returns the instances that must be gone before the final copy of a move.
func (c Cluster) Remaining(t Task) (all []Instance) {
	for _, name := range t.Services() {
		for i := range c.Of(name) {
			if !c.Supports(stateformat.Stages) || (i.Host == t.Source && i.Phase != Done) {
				all = append(all, i)
			}
		}
	}
	return all
}

// MissingStorage returns recorded storage that a move would copy although it is missing.
func (c Cluster) MissingStorage(t Task) (Storage, bool) {
	for _, name := range t.Services() {
		for _, s := range c.currentStorage(name) {
			if s.Missing != "" {
				return s, true
			}
		}
	}
	return Storage{}, false
}

// beginTransfer adds to a move what it takes along.
func (ch *change) beginTransfer(t *Task) error {
	t.Transfer = ch.TransferOf(t.Service, t.Host)
	if len(t.Transfer.Joined) > 0 && !t.Join {
		return refuse("%s has its own copy of %s", t.Host, t.Transfer.Joined[0].Place())
	}
	for _, name := range t.Transfer.With {
		if other, busy := ch.Tasks.Get(name); busy {
			return refuse("a %s of %s is in progress (%s)", other.Kind, name, other.ID)
		}
		if why := ch.standbyObstacle(Task{Kind: TaskMove, Service: name, Host: t.Host}); why != "" {
			return refuse("%s", why)
		}
	}
	for _, name := range ch.Spec.StorageGroupOf(t.Service) {
		if other, moving := ch.MoveOf(name); moving {
			return refuse("a move of %s is in progress (%s)", other.Service, other.ID)
		}
	}
	if why := ch.transferObstacle(*t); why != "" {
		return refuse("%s", why)
	}
	return nil
}

// transferObstacle returns why a move would not bring all data to its destination, or "".
func (c Cluster) transferObstacle(t Task) string {
	if s, missing := c.MissingStorage(t); missing {
		return fmt.Sprintf("%s of %s is missing on %s", s.Mount().Place(), s.Service, s.Host)
	}
	now := c.TransferOf(t.Service, t.Host)
	was := t.Transfer
	same := slices.Equal(now.With, was.With) && slices.Equal(now.Storage, was.Storage) && slices.Equal(now.Joined, was.Joined)
	// A move that started before all hosts supported the format has no transfer.
	if !same && len(was.Storage) > 0 {
		return fmt.Sprintf("the storage of %s, or the services that share it, changed during the move", t.Service)
	}
	return ""
}

// endTransfer assigns the other services of a successful move to their new host.
func (ch *change) endTransfer(t Task) {
	for _, name := range t.Transfer.With {
		ch.Failures = ch.Failures.Delete(name)
		if home, _ := ch.Homes.Get(name); home.Host == t.Source {
			ch.Homes = ch.Homes.Put(name, Home{Service: name, Host: t.Host})
			ch.moveStorage(name, t.Host, false)
		}
	}
	if t.Kind != TaskMove {
		return
	}
	// The container of a finished run would block the next run once its host is shut down.
	for _, i := range ch.OnHost(t.Source) {
		switch {
		case i.Phase != Done || !slices.Contains(t.Services(), i.Service):
		case ch.OnLostHost(i):
			ch.Instances = ch.Instances.Delete(i.ID)
		default:
			ch.enter(i, Draining, "its data has moved to "+t.Host)
		}
	}
}

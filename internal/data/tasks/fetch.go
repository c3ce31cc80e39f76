package tasks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// This file restores a backup that only a directory of another host has.

// remoteCopies returns the directories of a backup's host, if this host has no other way to read the backup.
func (h *hostTools) remoteCopies(c state.Cluster, r state.BackupRecord, t state.Task) (all []backup.Target) {
	if h.Peers == nil || r.ReadableOn(h.Host) || !plan.CanRestoreOn(c, r, h.Host) {
		return nil
	}
	holder, _ := c.Hosts.Get(r.Host)
	for _, dir := range r.Copies {
		d := remoteDir{
			unusable: unusable{r.Host + ":" + dir, errors.New("a directory of another host can only be read")},
			peers:    h.Peers, address: holder.Peer, order: exchange.BackupFileOrder{Task: t.ID, Service: t.Service, Target: dir},
		}
		all = append(all, backup.WithStallLimit(d, c.BackupSettingsOf(r.Service).StallTimeout))
	}
	return all
}

// remoteDir is a target whose files another host sends.
type remoteDir struct {
	unusable
	peers   Peers
	address string
	order   exchange.BackupFileOrder
}

// Open implements backup.Source. The first read returns any error.
func (d remoteDir) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancel(ctx)
	from, to := io.Pipe()
	f := &remoteFile{PipeReader: from, cancel: cancel}
	d.order.Name = name
	f.fetching.Go(func() { to.CloseWithError(d.peers.BackupFile(ctx, d.address, d.order, to)) })
	return f, nil
}

type remoteFile struct {
	*io.PipeReader
	cancel   context.CancelFunc
	fetching sync.WaitGroup
}

// Close ends the transfer.
func (f *remoteFile) Close() error {
	f.cancel()
	defer f.fetching.Wait()
	return f.PipeReader.Close()
}

// SendBackupFile writes a file of a backup for the host identified by server, which must have a task that restores it.
func (k Sender) SendBackupFile(ctx context.Context, server string, o exchange.BackupFileOrder, to io.Writer) (err error) {
	// This host may see the task slightly later than the other host does.
	late := time.After(seenWithin)
	c, changed := k.Cluster.Current()
	for !k.mayFetch(c, server, o) {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-late:
			return fmt.Errorf("no task of that host restores %s from %s", o.Name, k.Host)
		case <-changed:
			c, changed = k.Cluster.Current()
		}
	}
	file, err := k.stores().target(c.BackupSettingsOf(o.Service), o.Target).Open(ctx, o.Name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	_, err = io.Copy(to, file)
	return err
}

func (k Sender) mayFetch(c state.Cluster, server string, o exchange.BackupFileOrder) bool {
	t, _ := c.Tasks.Get(o.Service)
	caller, _ := c.HostOfServer(server)
	r, _ := c.FindBackup(t.Backup)
	dir, name := path.Split(o.Name)
	isTheRestore := t.ID == o.Task && t.Kind == state.TaskRestore && t.Host == caller.Name
	isItsFile := dir == path.Join(c.ID, r.Service)+"/" && strings.HasPrefix(name, r.ID+".")
	return isTheRestore && isItsFile && r.Host == k.Host && slices.Contains(r.Copies, o.Target)
}

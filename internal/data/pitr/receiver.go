package pitr

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/internal/host/helpers"
	"github.com/supervisord/supervisord/internal/state"
)

// receiverScript streams the WAL of chain $1 from slot $2 into /wal/$1. Segments have $3
// bytes. The script stops streaming while all chains of the service together have as many
// segments as /wal/limit allows, so the disk is safe without the daemon.
const receiverScript = `
dir=/wal/$1 slot=$2 size=$3 pid=
trap '[ -z "$pid" ] || kill "$pid"; exit 0' TERM INT
if ! command -v pg_receivewal >/dev/null 2>&1; then
	for bin in /usr/lib/postgresql/*/bin; do PATH=$bin:$PATH; done
fi
full() {
	read -r limit </wal/limit || limit=4
	set -- /wal/*/????????????????????????*
	[ "$#" -ge "$limit" ]
}
while :; do
	if full; then
		echo "the buffer for WAL that awaits its upload is full" >"$dir/error"
	else
		# pg_receivewal rejects a segment that it had not finished creating.
		for file in "$dir"/*.partial; do
			[ ! -f "$file" ] || [ "$(stat -c %s "$file")" = "$size" ] || rm -f "$file"
		done
		pg_receivewal --directory="$dir" --slot="$slot" --synchronous --no-loop --no-password 2>"$dir/log" &
		pid=$!
		while sleep 1 && kill -0 "$pid" 2>/dev/null && ! full; do [ ! -e "$dir/error" ] || rm -f "$dir/error"; done
		kill "$pid" 2>/dev/null
		wait "$pid"
		pid=
		tail -n 3 "$dir/log" >"$dir/error"
	fi
	sleep 1
done
`

func (v *Archiver) spoolOf(service string, h state.Chain) spool {
	return spool{dir: filepath.Join(v.Root, service, h.ID), source: h.Source, timelines: h.Timelines}
}

func (v *Archiver) receiverSpec(s state.Service, h state.Chain) helpers.Spec {
	return helpers.Spec{
		Name: "supervisord-wal-" + s.Name, Image: s.Container.Image,
		Command: []string{"sh", "-c", receiverScript, "sh", h.ID, SlotName(h.ID), strconv.FormatInt(h.Source.SegmentSize, 10)},
		Env: []string{
			"PGHOST=/tunnel", "PGPORT=5432", "PGUSER=" + roleName, "PGAPPNAME=" + roleName, "PGPASSFILE=/wal/password",
			"PGCONNECT_TIMEOUT=15", "LC_ALL=C",
		},
		Mounts: []helpers.Mount{{Source: filepath.Join(v.Root, s.Name), Target: "/wal"}, {Source: v.SocketDir(tunnelName(s.Name)), Target: "/tunnel"}},
		// The directory may have been removed and created again.
		Generation: identityOf(v.SocketDir(tunnelName(s.Name))) + identityOf(filepath.Join(v.Root, s.Name)),
	}
}

// identityOf returns a string that differs between two directories that exist concurrently.
func identityOf(dir string) string {
	var s unix.Stat_t
	if err := unix.Stat(dir, &s); err != nil {
		// Docker reports the missing directory.
		return "-"
	}
	return fmt.Sprint(" ", s.Ino)
}

const (
	// receiversEvery is the interval between checks for receivers that were removed.
	receiversEvery = 10 * time.Second
	// receiversTimeout limits one pass, which may fetch an image.
	receiversTimeout = 30 * time.Minute
)

// runReceivers maintains this host's receivers and spools until ctx is canceled.
func (v *Archiver) runReceivers(ctx context.Context) {
	var synced string
	var syncedAt time.Time
	for {
		connected := v.Cluster.Connected()
		c, _ := v.Cluster.Current()
		specs, images, err := v.prepareSpools(ctx, c)
		if all := fmt.Sprint(specs); connected && (all != synced || time.Since(syncedAt) >= receiversEvery) {
			failed := v.syncReceivers(ctx, specs, images)
			synced = all
			syncedAt = time.Now()
			if v.startError.Store(&failed); failed == nil && err == nil {
				err = v.removeSpools(c)
			}
			err = errors.Join(err, failed)
		}
		if err != nil && ctx.Err() == nil {
			v.Log.WarnContext(ctx, "cannot set up the WAL receivers, retrying", "err", err)
		}
		if !v.pause(ctx, time.Second, nil) {
			return
		}
	}
}

func (v *Archiver) syncReceivers(ctx context.Context, specs []helpers.Spec, images []string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, receiversTimeout)
	defer cancel()
	if err = helpers.Sync(ctx, v.Engine, specs); err == nil || v.FetchImage == nil {
		return err
	}
	// A new host can take minutes to copy the image. The error of an earlier pass is more specific.
	if last := v.startError.Load(); last == nil || *last == nil {
		v.startError.Store(new(fmt.Errorf("the receiver on %s is waiting for the database's image", v.Host)))
	}
	for _, image := range images {
		if err := v.FetchImage(ctx, image); err != nil {
			return fmt.Errorf("get the image for the WAL receiver: %w", err)
		}
	}
	return helpers.Sync(ctx, v.Engine, specs)
}

// prepareSpools creates and trims the spools of this host's chains. It returns their
// receivers and the images that those need.
func (v *Archiver) prepareSpools(ctx context.Context, c state.Cluster) (specs []helpers.Spec, images []string, err error) {
	for a := range c.Archives.Values() {
		c := c.For(a.Service)
		s, settings := c.Spec.Services[a.Service], c.Spec.ContinuousOf(a.Service)
		chains := v.spooled(c, a.Service)
		if len(chains) == 0 || settings == nil {
			continue
		}
		for _, h := range chains {
			// The directory exists while there is a tunnel.
			if _, missing := os.Stat(v.SocketDir(tunnelName(a.Service))); h.Open() && missing == nil {
				err = errors.Join(err, os.MkdirAll(v.spoolOf(a.Service, h).dir, 0o700))
				specs, images = append(specs, v.receiverSpec(s, h)), append(images, s.Container.Source())
			}
		}
		err = errors.Join(err, v.trimSpools(c, a.Service, chains, settings.Buffer), v.writePassword(ctx, a.Service))
	}
	return specs, images, err
}

// spools reports whether this host receives a chain, or has WAL of it to upload.
func (v *Archiver) spools(c state.Cluster, service string, h state.Chain) bool {
	return h.Receiver == v.Host && c.For(service).Spec.BackupOf(service) != nil && slices.ContainsFunc(h.Copies, func(c state.ChainCopy) bool { return !c.Complete })
}

// spooled returns the chains of a service that have a spool on this host.
func (v *Archiver) spooled(c state.Cluster, service string) []state.Chain {
	a, _ := c.Archives.Get(service)
	return slices.DeleteFunc(slices.Clone(a.Chains), func(h state.Chain) bool { return !v.spools(c, service, h) })
}

func (v *Archiver) writePassword(ctx context.Context, service string) error {
	password, err := v.password(ctx, service)
	if err != nil {
		return err
	}
	return writeIfChanged(filepath.Join(v.Root, service, "password"), "*:*:*:"+roleName+":"+password+"\n")
}

func writeIfChanged(name, text string) error {
	if old, err := os.ReadFile(name); err == nil && string(old) == text {
		return nil
	}
	return durable.WriteFile(name, []byte(text), 0o600)
}

// trimSpools removes the segments that all targets have, and sets the receiver's limit. If
// the buffer is almost full, one target is enough, so that a target that is down does not
// stop the others, and former targets do not count.
func (v *Archiver) trimSpools(c state.Cluster, service string, chains []state.Chain, buffer int64) error {
	dir := filepath.Join(v.Root, service)
	used := int64(0)
	for _, h := range chains {
		segments, err := v.spoolOf(service, h).segments()
		if err != nil {
			return err
		}
		used += int64(len(segments)) * h.Source.SegmentSize
	}
	var disk unix.Statfs_t
	if err := errors.Join(os.MkdirAll(dir, 0o700), unix.Statfs(dir, &disk)); err != nil {
		return fmt.Errorf("check the free space in %s: %w", dir, err)
	}
	size := chains[len(chains)-1].Source.SegmentSize
	limit := bufferLimit(buffer, int64(disk.Bavail)*int64(disk.Bsize), used, size)
	var err error
	// Each receiver needs room for one more segment than trim leaves.
	least := int64(1)
	for _, h := range chains {
		if h.Open() {
			least += 3
		}
		end := h.Head().End
		s := v.spoolOf(service, h)
		switch {
		case used < limit*3/4:
			for _, to := range h.Copies {
				end = min(end, to.End)
			}
		case !slices.ContainsFunc(h.Targets(), func(target string) bool { return configured(c, service, target) }):
			end = ^state.LSN(0)
		case h.Head().Complete:
			err = errors.Join(err, os.RemoveAll(s.dir))
		}
		err = errors.Join(err, s.rewind(), s.trim(end))
	}
	return errors.Join(err, writeIfChanged(filepath.Join(dir, "limit"), strconv.FormatInt(max(limit/size, least), 10)+"\n"))
}

// removeSpools removes the spools that no chain needs. Their receivers must be gone.
func (v *Archiver) removeSpools(c state.Cluster) error {
	services, err := os.ReadDir(v.Root)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	needed := false
	for _, service := range services {
		chains := v.spooled(c, service.Name())
		dir := filepath.Join(v.Root, service.Name())
		if len(chains) == 0 {
			err = errors.Join(err, os.RemoveAll(dir))
			continue
		}
		entries, failed := os.ReadDir(dir)
		needed = true
		err = errors.Join(err, failed)
		for _, e := range entries {
			if e.IsDir() && !slices.ContainsFunc(chains, func(h state.Chain) bool { return h.ID == e.Name() }) {
				err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
			}
		}
	}
	if err == nil && !needed {
		err = os.Remove(v.Root)
	}
	return err
}

package nginx

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"os"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

// push makes nginx route to the Config's instances without a reload, and
// reports whether that changed anything. If no running nginx reads the list, it
// is picked up at the next start or reload.
func (r *round) push(ctx context.Context) (changed bool, err error) {
	if r.cfg.Instances == "" {
		return false, nil
	}
	last, err := os.ReadFile(r.cfg.Instances)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return false, fmt.Errorf("reading the last list of instances: %w", err)
	}
	list := lbconfig.Instances(withFormerSites(r.cfg, last, r.live))
	want := crc32.ChecksumIEEE(list)
	r.listed = want
	if !bytes.Equal(last, list) {
		if err := r.store.swap(r.cfg.Instances, list, nil); err != nil {
			return false, err
		}
		// Sync the file afterward, so that clients do not wait for the disk.
		defer func() { err = errors.Join(err, r.store.keep(r.cfg.Instances)) }()
	}
	got, err := r.askList(ctx, false)
	readsList := r.serving == r.live.number && r.lua.used.Match(r.live.files[lbconfig.CommonFile])
	if (err == nil && got == want) || (err != nil && !readsList) {
		return false, nil //nolint:nilerr // the query is repeated once nginx has a configuration that supports it
	}
	r.step("changing instances", r.live.number)
	if err := r.rereadList(ctx); err != nil {
		return false, errors.Join(err, r.restoreInstances(last))
	}
	r.answered = time.Now()
	r.settled = r.answered
	return true, nil
}

// restoreInstances restores the last good list for nginx's next start.
func (r *round) restoreInstances(last []byte) error {
	if last == nil {
		return nil
	}
	return r.store.replace(r.cfg.Instances, last)
}

// syncInstances ensures that a newly loaded configuration has read the current list.
func (r *round) syncInstances(ctx context.Context) error {
	if r.cfg.Instances == "" {
		return nil
	}
	if got, err := r.askList(ctx, false); err == nil && got == r.listed {
		return nil
	}
	return r.rereadList(ctx)
}

// errListRejected indicates that the Lua balancer has responded, but has not accepted the list.
var errListRejected = errors.New("it rejects the list of instances")

// rereadList makes nginx read the list that push wrote.
func (r *round) rereadList(ctx context.Context) error {
	got, err := r.askList(ctx, true)
	status, responded := errors.AsType[*statusError](err)
	switch {
	case responded && status.code != http.StatusNotFound: // a worker from before a reload may lack the balancer
		return fmt.Errorf("%w: %w: %w", ErrNotServed, errListRejected, err)
	case err != nil:
		return fmt.Errorf("%w: its list of instances: %w", ErrNotServed, err)
	case got != r.listed:
		return fmt.Errorf("%w: %w: checksum %d, not %d", ErrNotServed, errListRejected, got, r.listed)
	}
	return nil
}

// askList calls Process.Instances with a timeout.
func (r *round) askList(ctx context.Context, reread bool) (uint32, error) {
	ctx, cancel := context.WithTimeout(ctx, r.opts.AnswerWithin)
	defer cancel()
	return r.process.Instances(ctx, reread)
}

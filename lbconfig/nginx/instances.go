package nginx

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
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
	list := lbconfig.Instances(withRenamedSites(r.cfg, last))
	want := crc32.ChecksumIEEE(list)
	r.listed = want
	if !bytes.Equal(last, list) {
		if err := r.store.swap(r.cfg.Instances, list, nil); err != nil {
			return false, err
		}
		// Sync the file afterward, so that clients do not wait for the disk.
		defer func() { err = errors.Join(err, r.store.keep(r.cfg.Instances)) }()
	}
	got, err := r.process.Instances(ctx, false)
	if err != nil || got == want {
		return false, nil //nolint:nilerr // the query is repeated once nginx has a configuration that supports it
	}
	r.step("changing instances", r.live.number)
	got, err = r.process.Instances(ctx, true)
	switch {
	case err != nil:
		return false, errors.Join(fmt.Errorf("%w: %w", ErrNotServed, err), r.restoreInstances(last))
	case got != want:
		return false, fmt.Errorf("%w: its list of instances has the checksum %d, not %d", ErrNotServed, got, want)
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
	want := r.listed
	got, err := r.process.Instances(ctx, false)
	if err == nil && got != want {
		got, err = r.process.Instances(ctx, true)
	}
	if err == nil && got != want {
		err = fmt.Errorf("checksum %d, not %d", got, want)
	}
	if err != nil {
		return fmt.Errorf("%w: its list of instances: %w", ErrNotServed, err)
	}
	return nil
}

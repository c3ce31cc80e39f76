package hosts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
)

// diskSize is the size of a dedicated Docker data disk. The backing file is
// sparse.
const diskSize = 8 << 30

// newDisk creates an empty file system on a loop device and returns the device.
// The device disappears once it is closed and unmounted, so a killed test
// leaves none behind.
func newDisk(ctx context.Context, size int64) (device *os.File, err error) {
	file, err := os.CreateTemp("", label+"-disk-")
	if err != nil {
		return nil, fmt.Errorf("make a disk: %w", err)
	}
	defer func() { err = errors.Join(err, file.Close(), os.Remove(file.Name())) }()
	if err := file.Truncate(size); err != nil {
		return nil, fmt.Errorf("make a disk: %w", err)
	}
	// Reserve no blocks for root, so that the disk is full for all users at the
	// same point.
	if _, err := run(ctx, nil, "mkfs.ext4", "-q", "-m", "0", "-E", "lazy_itable_init=1,lazy_journal_init=1", file.Name()); err != nil {
		return nil, err
	}
	name, err := run(ctx, nil, "losetup", "--find", "--show", file.Name())
	if err != nil {
		return nil, err
	}
	name = strings.TrimSpace(name)
	device, err = os.Open(name)
	// The kernel defers this for as long as the device is in use.
	_, detached := run(context.WithoutCancel(ctx), nil, "losetup", "--detach", name)
	return device, errors.Join(err, detached)
}

// engineVolume returns the flag that mounts a host's Docker data volume, which has its own disk unless size is 0.
func (f *Fleet) engineVolume(ctx context.Context, size int64) (string, error) {
	const volume = "--mount=type=volume,dst=/var/lib/docker"
	if size == 0 {
		return volume, nil
	}
	device, err := newDisk(ctx, size)
	if err != nil {
		return "", err
	}
	f.disks = append(f.disks, device)
	return volume + ",volume-opt=type=ext4,volume-opt=device=" + device.Name(), nil
}

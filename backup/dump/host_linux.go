package dump

import "golang.org/x/sys/unix"

// memoryFile creates a file that has no directory entry, and returns its descriptor.
func memoryFile(name string) (int, error) { return unix.MemfdCreate(name, unix.MFD_CLOEXEC) }

// widenPipe tries to enlarge the buffer of a pipe.
func widenPipe(fd uintptr) { _, _ = unix.FcntlInt(fd, unix.F_SETPIPE_SZ, wideBytes) }

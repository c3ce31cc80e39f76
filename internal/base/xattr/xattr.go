// Package xattr reads the extended attributes that backups and moves of volumes preserve.
package xattr

import (
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"
)

// BufferSize is the kernel's limit for a list of names and for a value.
const BufferSize = 64 << 10

// Portable reports whether an attribute is valid on another host. ACLs, capabilities and
// user attributes are, but SELinux labels and file system internals are not.
func Portable(name string) bool {
	return strings.HasPrefix(name, "user.") || strings.HasPrefix(name, "system.posix_acl_") ||
		name == "security.capability"
}

// OfFile returns the portable attributes of an open file. The buffer needs BufferSize bytes.
func OfFile(fd int, buffer []byte) (map[string]string, error) {
	list := func() (int, error) { return unix.Flistxattr(fd, buffer) }
	get := func(name string) (int, error) { return unix.Fgetxattr(fd, name, buffer) }
	return read(buffer, list, get)
}

// OfPath is like OfFile for a path. It does not follow a symbolic link.
func OfPath(path string, buffer []byte) (map[string]string, error) {
	list := func() (int, error) { return unix.Llistxattr(path, buffer) }
	get := func(name string) (int, error) { return unix.Lgetxattr(path, name, buffer) }
	return read(buffer, list, get)
}

func read(buffer []byte, list func() (int, error), get func(string) (int, error)) (map[string]string, error) {
	n, err := list()
	if errors.Is(err, unix.ENOTSUP) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list extended attributes: %w", err)
	}
	var all map[string]string
	for name := range strings.SplitSeq(string(buffer[:n]), "\x00") {
		if !Portable(name) {
			continue
		}
		size, err := get(name)
		if errors.Is(err, unix.ENODATA) {
			// A running application has removed the attribute.
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read extended attribute %s: %w", name, err)
		}
		if all == nil {
			all = map[string]string{}
		}
		all[name] = string(buffer[:size])
	}
	return all, nil
}

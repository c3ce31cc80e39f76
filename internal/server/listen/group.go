package listen

import (
	"os"
	"os/user"
	"strconv"
)

// share lets a group, given by name or ID, use a socket. An empty group changes nothing.
func share(socket, group string) error {
	if group == "" {
		return nil
	}
	id, err := strconv.ParseUint(group, 10, 31)
	if err != nil {
		found, err := user.LookupGroup(group)
		if err != nil {
			return err
		}
		if id, err = strconv.ParseUint(found.Gid, 10, 31); err != nil {
			return err
		}
	}
	if err := os.Chown(socket, -1, int(id)); err != nil {
		return err
	}
	return os.Chmod(socket, 0o660)
}

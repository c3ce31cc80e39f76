package fileserver

import (
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// user is the account of the nginx worker that has sent a request. It is the remote address of its connection.
type user struct{ uid, gid uint32 }

func (u user) Network() string { return "unix" }
func (u user) String() string  { return fmt.Sprintf("%d:%d", u.uid, u.gid) }

// mayUse returns fs.ErrPermission unless the mode lets the user read a file, or enter a directory.
func (u user) mayUse(f *os.File) error {
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return err
	}
	needed := uint32(unix.S_IROTH)
	if st.Mode&unix.S_IFMT == unix.S_IFDIR {
		needed = unix.S_IXOTH
	}
	switch {
	case u.uid == st.Uid:
		needed <<= 6
	case u.gid == st.Gid:
		needed <<= 3
	}
	if uint32(st.Mode)&needed == 0 {
		return fs.ErrPermission
	}
	return nil
}

// identifying is a listener whose connections have a user as their remote address.
type identifying struct {
	net.Listener
	log *slog.Logger
}

type identified struct {
	net.Conn
	user user
}

func (c identified) RemoteAddr() net.Addr { return c.user }

func (l identifying) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		u, err := userOf(c)
		if err == nil {
			return identified{c, u}, nil
		}
		l.log.Warn("cannot identify a client of the file server", "err", err, "close", c.Close())
	}
}

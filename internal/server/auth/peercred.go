package auth

import (
	"fmt"
	"io/fs"
	"math"
	"net"
	"os"
	"os/user"
	"regexp"
	"strconv"
	"strings"
)

// This file identifies the user at the other end of a Unix socket. It uses only
// what the kernel and systemd-logind report, which an unprivileged client cannot forge.

// Peer is the client of a Unix socket.
type Peer struct {
	// User is the name of the client's user, or "uid N" if it has none. Under sudo, it
	// is the user who logged in.
	User string
	// RemoteHost is the address that the user logged in from, or empty if the login is
	// local or unknown.
	RemoteHost string
}

// PeerOf returns the client of a connection.
func PeerOf(conn *net.UnixConn) (Peer, error) {
	uid, pid, err := credentials(conn)
	if err != nil {
		return Peer{}, fmt.Errorf("read the socket's peer credentials: %w", err)
	}
	uid, remoteHost := login(os.DirFS("/"), uid, pid)
	p := Peer{User: fmt.Sprintf("uid %d", uid), RemoteHost: remoteHost}
	if u, err := user.LookupId(strconv.FormatUint(uint64(uid), 10)); err == nil {
		p.User = u.Username
	}
	return p, nil
}

var (
	sessionScope = regexp.MustCompile(`:/user\.slice/user-\d+\.slice/session-(\w+)\.scope`)
	remoteHost   = regexp.MustCompile(`(?m)^REMOTE_HOST=(\S+)$`)
)

// login returns the user and the remote host of a process's login. The files that it
// reads are missing without PAM or systemd-logind, which is not an error.
func login(root fs.FS, uid uint32, pid int32) (uint32, string) {
	read := func(format string, args ...any) string {
		text, err := fs.ReadFile(root, fmt.Sprintf(format, args...))
		if err != nil {
			return ""
		}
		return strings.TrimSpace(string(text))
	}
	// The kernel reports the largest value for a process without a login.
	if n, err := strconv.ParseUint(read("proc/%d/loginuid", pid), 10, 32); uid == 0 && err == nil && n != math.MaxUint32 {
		uid = uint32(n)
	}
	if session := sessionScope.FindStringSubmatch(read("proc/%d/cgroup", pid)); session != nil {
		if host := remoteHost.FindStringSubmatch(read("run/systemd/sessions/%s", session[1])); host != nil {
			return uid, host[1]
		}
	}
	return uid, ""
}

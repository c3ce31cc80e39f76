// Package remote connects the CLI to a daemon on another machine. It runs the
// system's ssh with "supervisord dial-stdio", which relays the daemon's socket, and
// stores the named contexts that list a cluster's hosts.
package remote

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// Address is a parsed ssh://[USER@]HOST[:PORT][/SOCKET].
type Address struct {
	User, Host, Port string
	// Socket is the path of the daemon's socket, or empty for the default.
	Socket string
}

// These values reach ssh's command line and, in the case of the socket, the remote shell.
var (
	userPattern   = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.@-]*$`)
	hostPattern   = regexp.MustCompile(`^[A-Za-z0-9_:][A-Za-z0-9_.:-]*$`)
	socketPattern = regexp.MustCompile(`^(/[A-Za-z0-9_.-]+)+$`)
)

// IsSSH reports whether a URL has the ssh scheme.
func IsSSH(text string) bool { return strings.HasPrefix(strings.ToLower(text), "ssh:") }

// Parse parses an ssh URL.
func Parse(text string) (Address, error) {
	const form = "expected ssh://[USER@]HOST[:PORT]"
	u, err := url.Parse(text)
	if err != nil {
		// The text may contain a password.
		return Address{}, errors.New("invalid URL: " + form)
	}
	if _, has := u.User.Password(); has {
		return Address{}, fmt.Errorf("url %q: a password is not supported; use an SSH key", u.Redacted())
	}
	a := Address{User: u.User.Username(), Host: u.Hostname(), Port: u.Port(), Socket: strings.TrimSuffix(u.Path, "/")}
	port, err := strconv.ParseUint(a.Port, 10, 16)
	switch {
	case u.Scheme != "ssh", !hostPattern.MatchString(a.Host), u.RawQuery != "", u.Fragment != "",
		u.User != nil && !userPattern.MatchString(a.User), a.Port != "" && (err != nil || port == 0):
		return Address{}, fmt.Errorf("url %q: %s", text, form)
	case strings.Contains(a.Host, ":") && !strings.HasPrefix(u.Host, "["):
		return Address{}, fmt.Errorf("url %q: put an IPv6 address in brackets, as in ssh://root@[2001:db8::1]", text)
	case a.Socket != "" && !socketPattern.MatchString(a.Socket):
		return Address{}, fmt.Errorf("url %q: the path of the socket may contain only letters, digits, dots, dashes and underscores", text)
	}
	return a, nil
}

// String returns the address as a URL.
func (a Address) String() string {
	u := url.URL{Scheme: "ssh", Host: a.Host, Path: a.Socket}
	if strings.Contains(a.Host, ":") {
		u.Host = "[" + a.Host + "]"
	}
	if a.Port != "" {
		u.Host += ":" + a.Port
	}
	if a.User != "" {
		u.User = url.User(a.User)
	}
	return u.String()
}

// arguments returns the arguments of ssh. If control is not empty, connections share
// one SSH session through that socket, so that a command authenticates once.
func (a Address) arguments(control string) []string {
	args := append(a.login(control), "supervisord", "dial-stdio")
	if a.Socket != "" {
		args = append(args, "--socket", a.Socket)
	}
	return args
}

// login returns the arguments of ssh that precede the remote command.
func (a Address) login(control string) []string {
	args := []string{
		"-T", "-o", "ClearAllForwardings=yes", "-o", "RemoteCommand=none",
		"-o", "ServerAliveInterval=10", "-o", "ServerAliveCountMax=3",
	}
	if control != "" {
		args = append(args, "-o", "ControlMaster=auto", "-o", "ControlPersist=5", "-o", "ControlPath="+control)
	}
	if a.User != "" {
		args = append(args, "-l", a.User)
	}
	if a.Port != "" {
		args = append(args, "-p", a.Port)
	}
	return append(args, "--", a.Host)
}

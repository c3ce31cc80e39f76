package systemd

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Notifier writes to the notification socket, like sd_notify(3). Its methods
// are safe for concurrent use, and do nothing if the daemon was not started by
// systemd.
type Notifier struct {
	// send sends one message. It is nil without systemd.
	send func(message string) error
	// watchdog is systemd's watchdog timeout, or zero if the watchdog is
	// disabled. invalid is the error from parsing the timeout.
	watchdog time.Duration
	invalid  error

	mu     sync.Mutex
	status string
}

// FromEnv returns a Notifier configured from NOTIFY_SOCKET, WATCHDOG_USEC and
// WATCHDOG_PID. Invalid values are reported by the methods that use them.
func FromEnv(getenv func(string) string) *Notifier {
	n := &Notifier{}
	if socket := getenv("NOTIFY_SOCKET"); socket != "" {
		n.send = func(message string) error { return send(socket, message) }
		n.watchdog, n.invalid = watchdog(getenv("WATCHDOG_USEC"), getenv("WATCHDOG_PID"))
	}
	return n
}

// watchdog parses the watchdog timeout, given in microseconds. It ignores a
// timeout meant for another process, which was inherited from a parent's
// environment.
func watchdog(usec, pid string) (time.Duration, error) {
	if usec == "" || (pid != "" && pid != strconv.Itoa(os.Getpid())) {
		return 0, nil
	}
	n, err := strconv.ParseInt(usec, 10, 64)
	if err == nil && (n <= 0 || n > int64(time.Duration(1<<63-1)/time.Microsecond)) {
		err = errors.New("out of range")
	}
	if err != nil {
		return 0, fmt.Errorf("WATCHDOG_USEC=%q: expected a number of microseconds: %w", usec, err)
	}
	return time.Duration(n) * time.Microsecond, nil
}

// send writes one datagram. An address that starts with @ is an abstract
// socket, in both systemd's and package net's notation.
func send(socket, message string) error {
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		return fmt.Errorf("notify systemd: %w", err)
	}
	if _, err := conn.Write([]byte(message)); err != nil {
		return errors.Join(fmt.Errorf("notify systemd: %w", err), conn.Close())
	}
	return conn.Close()
}

func (n *Notifier) sendState(message string) error {
	if n.send == nil {
		return nil
	}
	return n.send(message)
}

// Ready reports that startup or a reload is complete. Units ordered after this
// unit may then start.
func (n *Notifier) Ready() error { return n.sendState("READY=1") }

// ExtendTimeout asks systemd to wait for the given time from now before it kills a daemon that is starting or stopping.
func (n *Notifier) ExtendTimeout(d time.Duration) error {
	return n.sendState("EXTEND_TIMEOUT_USEC=" + strconv.FormatInt(d.Microseconds(), 10))
}

// Stopping reports that the daemon is shutting down intentionally.
func (n *Notifier) Stopping() error { return n.sendState("STOPPING=1") }

// Status sets the line that systemctl status shows. Line breaks are replaced by
// spaces, because systemd would parse the following text as another message.
func (n *Notifier) Status(text string) error {
	text = strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' }), " ")
	n.mu.Lock()
	defer n.mu.Unlock()
	n.status = text
	return n.sendState("STATUS=" + text)
}

package docker

import (
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"golang.org/x/sys/unix"
)

// rememberStopSignal records an unusual stop signal, such as SIGWINCH in the image httpd. Docker no
// longer responds to requests by the time that its shutdown sends the signal.
func (e *Engine) rememberStopSignal(c container.InspectResponse) {
	if number := signalNumber(c.Config.StopSignal); number != "" && !isTerminationSignal(number) {
		e.stopSignals.Store(c.ID, number)
	}
}

// sendsOwnStopSignal reports whether an event is the delivery of a container's unusual stop signal.
// It forgets the signal of a container that was removed.
func (e *Engine) sendsOwnStopSignal(m events.Message) bool {
	if m.Action == events.ActionDestroy {
		e.stopSignals.Delete(m.Actor.ID)
	}
	number, known := e.stopSignals.Load(m.Actor.ID)
	return known && m.Action == events.ActionKill && number == m.Actor.Attributes["signal"]
}

// signalNumber returns a signal's number as it appears in Docker's events, or "" if the name is unknown.
func signalNumber(name string) string {
	name = strings.TrimPrefix(strings.ToUpper(name), "SIG")
	if n := unix.SignalNum("SIG" + name); n != 0 {
		return strconv.Itoa(int(n))
	}
	const firstRealtime, lastRealtime = 34, 64
	base := 0
	if offset, found := strings.CutPrefix(name, "RTMIN"); found {
		base = firstRealtime
		name = offset
	} else if offset, found := strings.CutPrefix(name, "RTMAX"); found {
		base = lastRealtime
		name = offset
	}
	n, err := strconv.Atoi(name)
	if err != nil && (base == 0 || name != "") {
		return ""
	}
	return strconv.Itoa(base + n)
}

package sample

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// pressureDir holds the kernel's pressure stall information.
const pressureDir = "/proc/pressure"

func (h *HostStats) readPressure(context.Context) error {
	var err error
	h.Waited, err = waited(pressureDir)
	return err
}

// waited returns the total stall time for each resource, or nil if the kernel
// was built or booted without pressure stall information.
func waited(dir string) (map[string]time.Duration, error) {
	all := map[string]time.Duration{}
	for _, resource := range []string{"cpu", "memory", "io"} {
		text, err := os.ReadFile(filepath.Join(dir, resource))
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EOPNOTSUPP) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		total, ok := stallTime(text)
		if !ok {
			return nil, fmt.Errorf("cannot parse %s of %s: %.100q", resource, dir, text)
		}
		all[resource] = total
	}
	return all, nil
}

// stallTime parses a pressure file, whose first line is "some avg10=0.00 avg60=0.00 avg300=0.00 total=MICROSECONDS".
func stallTime(text []byte) (total time.Duration, ok bool) {
	first, _, _ := bytes.Cut(text, []byte("\n"))
	_, number, _ := bytes.Cut(first, []byte("total="))
	n, err := strconv.ParseInt(string(number), 10, 64)
	return time.Duration(n) * time.Microsecond, err == nil && bytes.HasPrefix(first, []byte("some "))
}

// since returns the seconds between two samples, or since boot if before is the
// zero value.
func (h HostStats) since(before HostStats) float64 {
	if before.At.IsZero() {
		return h.Uptime.Seconds()
	}
	return h.At.Sub(before.At).Seconds()
}

// networkSince returns the traffic counters, with rates since an earlier
// sample.
func (h HostStats) networkSince(before HostStats) exchange.Network {
	span := h.since(before)
	rate := func(now, then uint64) float64 {
		// Counters drop when an interface is removed.
		if span <= 0 || now < then {
			return 0
		}
		return float64(now-then) / span
	}
	return exchange.Network{
		ReceivedBytes: h.Received, SentBytes: h.Sent, ReceiveErrors: h.ReceiveErrors, SendErrors: h.SendErrors,
		Received: rate(h.Received, before.Received), Sent: rate(h.Sent, before.Sent),
		Errors: rate(h.ReceiveErrors+h.SendErrors, before.ReceiveErrors+before.SendErrors),
	}
}

// pressureSince returns the pressure, with fractions of the time since an
// earlier sample.
func (h HostStats) pressureSince(before HostStats) *exchange.Pressure {
	if h.Waited == nil {
		return nil
	}
	span := h.since(before)
	of := func(resource string) exchange.Wait {
		w := exchange.Wait{Seconds: h.Waited[resource].Seconds()}
		if span > 0 {
			w.Share = min(1, max(0, (w.Seconds-before.Waited[resource].Seconds())/span))
		}
		return w
	}
	return &exchange.Pressure{CPU: of("cpu"), Memory: of("memory"), IO: of("io")}
}

package balance

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
	"github.com/supervisord/supervisord/lbconfig/logfile"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

const (
	// proxyWindow is the age of the oldest request that UntrustedProxy considers.
	proxyWindow = 10 * time.Minute
	// UntrustedProxy examines the last proxySample requests, and needs at least
	// proxyMinimum.
	proxySample, proxyMinimum = 200, 20
)

// UntrustedProxy returns the address that sent most of the recent requests, if it sets
// X-Forwarded-For and is not in trusted_proxies. Otherwise it returns "".
// It cannot detect traffic that is spread over several proxies.
func (b *Nginx) UntrustedProxy(now time.Time) (string, error) {
	// nginx logs the peer's address there for each request whose header it drops.
	forwarded := nginx.ForwardedLog(b.AccessLog)
	peers, err := recentLines(forwarded, now)
	// Calls keep their header.
	peers = slices.DeleteFunc(peers, lbconfig.IsCallAddress)
	if err != nil || len(peers) < proxyMinimum {
		return "", err
	}
	proxy := majority(peers)
	if proxy == "" {
		return "", nil
	}
	var clients []string
	for _, path := range []string{b.AccessLog, nginx.RequestLog(b.AccessLog)} {
		lines, err := recentLines(path, now)
		if err != nil {
			return "", err
		}
		for _, line := range lines {
			e, ok := accesslog.Read([]byte(line))
			if ok && now.Sub(e.Time).Abs() <= proxyWindow && !lbconfig.IsCallAddress(e.Client) {
				clients = append(clients, e.Client)
			}
		}
	}
	if len(clients) < proxyMinimum || majority(clients) != proxy {
		return "", nil
	}
	return proxy, nil
}

// recentLines returns the last lines of a log that was written to within proxyWindow.
func recentLines(path string, now time.Time) ([]string, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read recent requests: %w", err)
	case !info.Mode().IsRegular() || now.Sub(info.ModTime()).Abs() > proxyWindow:
		return nil, nil
	}
	log := logfile.File{Path: path}
	lines, err := log.Last(proxySample, func([]byte) (accept, more bool) { return true, true })
	if err := errors.Join(err, log.Close()); err != nil {
		return nil, fmt.Errorf("read recent requests: %w", err)
	}
	return lines, nil
}

// majority returns the value that makes up more than half of values, or "".
func majority(values []string) string {
	counts := map[string]int{}
	for _, v := range values {
		if counts[v]++; 2*counts[v] > len(values) {
			return v
		}
	}
	return ""
}

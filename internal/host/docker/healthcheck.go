package docker

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"
)

// defaultHealthTimeout is Docker's timeout for one run of a health check.
const defaultHealthTimeout = 30 * time.Second

// healthCommand returns the command that Docker runs as a container's health check, or nil, and its timeout.
func healthCommand(c *container.Config) (command []string, timeout time.Duration) {
	h := c.Healthcheck
	if h == nil || len(h.Test) < 2 {
		return nil, 0
	}
	switch h.Test[0] {
	case "CMD":
		command = h.Test[1:]
	case "CMD-SHELL":
		shell := []string(c.Shell)
		if len(shell) == 0 {
			shell = []string{"/bin/sh", "-c"}
		}
		command = slices.Concat(shell, h.Test[1:])
	}
	return command, cmp.Or(h.Timeout, defaultHealthTimeout)
}

// healthPeriods returns the start period of a container's health check, and the longest
// time after it until Docker reports a result. Docker has already merged the image's
// settings into h.
func healthPeriods(h *container.HealthConfig) (start, retries time.Duration) {
	if h == nil || len(h.Test) == 0 || h.Test[0] == "NONE" {
		return 0, 0
	}
	const defaultInterval, defaultRetries = 30 * time.Second, 3
	return h.StartPeriod, time.Duration(cmp.Or(h.Retries, defaultRetries))*cmp.Or(h.Interval, defaultInterval) + cmp.Or(h.Timeout, defaultHealthTimeout)
}

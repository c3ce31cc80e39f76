package kubernetes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

// check is a probe's action and its timing in steady state.
type check struct {
	action         Object
	every, timeout time.Duration
	fall, rise     int
}

func (k check) probe(every time.Duration, fall, rise int) Object {
	if k.action == nil {
		return nil
	}
	return slices.Concat(k.action, obj("periodSeconds", seconds(every), "timeoutSeconds", seconds(k.timeout), "failureThreshold", fall, "successThreshold", rise))
}

// startupEvery is the interval of the startup probe.
const startupEvery = 2 * time.Second

// probes returns the container's probes. Stateful services get only a readiness
// probe, because the others kill a database that is still recovering.
func (s *service) probes() Object {
	if s.Once() {
		return nil
	}
	ready := s.portCheck()
	alive := s.commandCheck()
	if ready.action == nil || (s.Ingress == nil && alive.action != nil) {
		ready = alive
	}
	if alive.action == nil {
		alive = ready
	}
	readiness := obj("readinessProbe", ready.probe(ready.every, ready.fall, ready.rise))
	if s.Stateful {
		return readiness
	}
	return slices.Concat(
		obj("startupProbe", ready.probe(startupEvery, seconds(s.StartTimeout()/2), 0)), readiness,
		obj("livenessProbe", alive.probe(alive.every, alive.fall, 0)),
	)
}

// portCheck returns the check of x-ingress or of a database's port.
func (s *service) portCheck() check {
	if s.Ingress == nil {
		if s.Database == nil || s.Database.Port == 0 {
			return check{}
		}
		return check{action: obj("tcpSocket", obj("port", s.Database.Port))}
	}
	in := s.Ingress.WithDefaults()
	h := in.Health
	port := cmp.Or(in.Health.Port, in.Port)
	k := check{action: obj("tcpSocket", obj("port", port)), every: h.Every, timeout: h.Timeout, fall: h.Fall, rise: h.Rise}
	switch kind := in.HealthType(); {
	case kind == lbconfig.HealthGRPC:
		k.action = obj("grpc", obj("port", port, "service", s.text("x-ingress", h.Service)))
	case kind == lbconfig.HealthHTTP && (port != in.Port || speaksHTTP(in)):
		var headers []Object
		if host := in.CheckHost(s.name); host != "" {
			headers = append(headers, obj("name", "Host", "value", s.text("x-ingress", host)))
		}
		for _, name := range slices.Sorted(maps.Keys(h.Headers)) {
			headers = append(headers, obj("name", name, "value", always{s.text("x-ingress", h.Headers[name])}))
		}
		k.action = obj("httpGet", obj("path", s.text("x-ingress", cmp.Or(h.Path, "/")), "port", port, "httpHeaders", headers))
	case h.Path != "":
		s.note("x-ingress.health", "Kubernetes has no probe for the protocol, so only the port is checked")
	}
	return k
}

// dockerCheckDefault is Docker's default interval and timeout of a health check.
const dockerCheckDefault = 30 * time.Second

// commandCheck returns the container's own health check.
func (s *service) commandCheck() check {
	h := s.Container.Healthcheck
	if h == nil || len(h.Test) < 2 {
		if h != nil && len(h.Test) == 0 {
			s.note("healthcheck", "Kubernetes ignores the image's health check; set test and export again")
		}
		return check{}
	}
	argv := h.Test[1:]
	if h.Test[0] == "CMD-SHELL" {
		argv = []string{"/bin/sh", "-c", strings.Join(argv, " ")}
	}
	var plain, quoted []string
	secret := false
	for n, arg := range argv {
		plain = append(plain, literal(arg))
		quoted = append(quoted, "'"+strings.ReplaceAll(arg, "'", `'\''`)+"'")
		if s.secretArgument("healthcheck", nil, arg) {
			secret, quoted[n] = true, `"$`+s.secretVariable(fmt.Sprint("SUPERVISORD_HEALTHCHECK_", n), arg)+`"`
		}
	}
	if secret {
		// The kubelet does not expand variables from Secrets in a probe.
		plain = []string{"/bin/sh", "-c", literal("exec " + strings.Join(quoted, " "))}
		if h.Test[0] != "CMD-SHELL" {
			s.note("healthcheck", "the probe reads a secret argument through /bin/sh, which the image must have")
		}
	}
	return check{action: obj("exec", obj("command", plain)), every: cmp.Or(h.Interval, dockerCheckDefault), timeout: cmp.Or(h.Timeout, dockerCheckDefault), fall: h.Retries}
}

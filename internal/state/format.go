package state

import (
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Format is the version of the command set that this daemon supports. A daemon
// cannot apply a command that it does not support, so a command is proposed
// only once every host in the cluster supports it. During a rolling upgrade,
// new features wait for the last host.
const Format = stateformat.JobsSince

// Supports reports whether every host supports a format. Fields that require
// the format take effect only then. Only code that Apply can reach asks about
// the formats up to stateformat.Floor, because an old log must replay to the same state.
func (c Cluster) Supports(format int) bool {
	for h := range c.Hosts.Values() {
		if !h.Supports(format) {
			return false
		}
	}
	return true
}

// Supports reports whether the host's daemon supports a format. A host that
// registered no format supports stateformat.Initial.
func (h Host) Supports(format int) bool { return max(1, h.Format) >= format }

// ErrOlderHosts is wrapped by the error for a command that cannot be proposed
// yet.
var ErrOlderHosts = errors.New("some hosts run a version that does not support this")

// CanPropose returns an ErrOlderHosts that names the hosts that could not apply
// cmd, or nil if there are none. Lost hosts count, because they may return with
// the same version.
func (c Cluster) CanPropose(cmd Command) error {
	if c.Supports(Format) {
		return nil
	}
	needs := formatOf(c.Scoped(cmd))
	var older []string
	for h := range c.Hosts.Values() {
		if !h.Supports(needs) {
			older = append(older, fmt.Sprintf("%s runs %s", h.Name, h.Version))
		}
	}
	if len(older) == 0 {
		return nil
	}
	return fmt.Errorf("%s: %w: %s", Kind(cmd), ErrOlderHosts, strings.Join(older, ", "))
}

// CanAccept is CanPropose for the commands that another host has sent to the leader. It also rejects a host below
// stateformat.Floor, whose registration would stop all other commands. Apply cannot, because old logs have such registrations.
func (c Cluster) CanAccept(cmds []Command) error {
	for _, cmd := range cmds {
		if h, ok := cmd.(RegisterHost); ok && h.Format < stateformat.Floor {
			return fmt.Errorf("host %s runs %s, but this cluster needs %s or later; upgrade it", h.Name, h.Version, stateformat.FloorVersion)
		}
		if err := c.CanPropose(cmd); err != nil {
			return err
		}
	}
	return nil
}

// formatOf returns the format that a command and its content require. A cluster with a host below
// the floor accepts only the commands that lead to that host's upgrade or removal.
func formatOf(cmd Command) int {
	switch cmd := cmd.(type) {
	case RegisterHost, RemoveHost:
		return contentFormat(reflect.ValueOf(cmd))
	case InProject:
		return formatOf(cmd.Command)
	case AdvancePair:
		if cmd.Step == StepInspected {
			return stateformat.SafeDefaults
		}
	}
	return max(stateformat.Floor, definitionOf(cmd).since, contentFormat(reflect.ValueOf(cmd)))
}

// contentFormat returns the highest tag such as since:"24" among the fields within v that are set.
func contentFormat(v reflect.Value) int {
	needs := stateformat.Initial
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return contentFormat(v.Elem())
	case reflect.Slice, reflect.Array, reflect.Map:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			break
		}
		for _, element := range v.Seq2() {
			needs = max(needs, contentFormat(element))
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			isEmpty := value.IsZero() || ((value.Kind() == reflect.Slice || value.Kind() == reflect.Map) && value.Len() == 0)
			if isEmpty || (!field.IsExported() && !field.Anonymous) {
				continue
			}
			if since, err := strconv.Atoi(field.Tag.Get("since")); err == nil {
				needs = max(needs, since)
			}
			needs = max(needs, contentFormat(value))
		}
	}
	return needs
}

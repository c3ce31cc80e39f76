package resolve

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/diff"
	"github.com/supervisord/supervisord/internal/decide/filekeys"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// The keys of the compose file follow the same rule as variables. A key gets a provenance when it first changes.

const (
	// composeFile is the file of the slots that are keys of the compose file.
	composeFile = "the compose file"
	// byFlag is the place of an image that a deploy has set apart from the file, which therefore lacks it.
	byFlag = "flag"
)

// TraceKeys sets the provenance of the keys of a resolved spec. If the spec would replace newer values, the error
// is an *exchange.Error. b may be nil. flagged maps each service whose image the deploy sets apart from the file
// to the image in the sender's file, or to "". A build of that file maps to itself.
func (h *Host) TraceKeys(ctx context.Context, c state.Cluster, spec state.Spec, b *state.Bundle, flagged map[string]string) (state.Spec, error) {
	if spec.Inputs == nil || h.side.Preview || !c.Supports(stateformat.ExactDeploys) {
		return spec, nil
	}
	if c.Spec.Source == "" || spec.Project != c.Spec.Project {
		// A project's first file replaces no value.
		c = state.Cluster{Spec: state.Spec{Source: spec.Source}}
	}
	identify, err := h.identifier(ctx)
	if err != nil {
		return spec, err
	}
	k := keyTracer{tracer: h.newTracer(c, record{}, nil, b, identify), spec: spec}
	if k.active, err = filekeys.WithEntries(c.Spec.Source, k.id); err != nil {
		return spec, err
	}
	if k.incoming, err = filekeys.WithEntries(spec.Source, k.id); err != nil {
		return spec, err
	}
	k.traceAll(flagged)
	if len(k.conflicts) > 0 {
		return spec, k.rejection()
	}
	in := *spec.Inputs
	for key, p := range in.Provenance {
		if !strings.HasSuffix(key, "="+composeFile) {
			k.next[key] = p
		}
	}
	if len(k.next) > 0 {
		in.Provenance = k.next
	}
	spec.Inputs = &in
	return spec, nil
}

// keyTracer follows the keys of the compose file from the active revision to spec.
type keyTracer struct {
	*tracer
	spec             state.Spec
	active, incoming map[string]string
}

func (k keyTracer) traceAll(flagged map[string]string) {
	keys := map[string]bool{}
	for _, key := range slices.Concat(slices.Collect(maps.Keys(k.active)), slices.Collect(maps.Keys(k.incoming))) {
		keys[key] = true
	}
	for key := range provenanceOf(k.cluster.Spec) {
		if name, ok := strings.CutSuffix(key, "="+composeFile); ok && !k.isForgotten(key) {
			keys[name] = true
		}
	}
	for name, s := range k.spec.Services {
		key := imageKey(s)
		if own, isFlagged := flagged[name]; isFlagged {
			delete(keys, key)
			k.traceFlagged(name, key, own)
		} else if p, _ := k.recorded(key); p.Place == byFlag {
			delete(keys, key)
			k.traceAfterFlag(name, key, p)
		}
	}
	for key := range keys {
		k.traceKey(key)
	}
}

func imageKey(s state.Service) string { return "services." + s.LocalName() + ".image" }

func provenanceOf(spec state.Spec) map[string]state.Provenance {
	if spec.Inputs == nil {
		return nil
	}
	return spec.Inputs.Provenance
}

// isForgotten reports whether a key has been absent in all retained revisions.
func (k keyTracer) isForgotten(key string) bool {
	return !slices.ContainsFunc(k.cluster.RetainedSpecs(), func(spec state.Spec) bool {
		p, recorded := provenanceOf(spec)[key]
		return !recorded || p.ID != ""
	})
}

// idIn returns the ID of a key's value, or "" if the key is absent.
func (k keyTracer) idIn(keys map[string]string, key string) string {
	if value, ok := keys[key]; ok {
		return k.id([]byte(value))
	}
	return ""
}

// recorded returns the provenance of a key in the active revision. A host of an earlier version may have changed
// the key without a record.
func (k keyTracer) recorded(key string) (state.Provenance, bool) {
	id := k.idIn(k.active, key)
	if p, ok := provenanceOf(k.cluster.Spec)[slot{key, composeFile}.key()]; ok && (p.ID == id || p.Place == byFlag) {
		return p, true
	}
	return state.Provenance{ID: id}, false
}

func (k keyTracer) traceKey(key string) {
	s := slot{key, composeFile}
	p, recorded := k.recorded(key)
	id := k.idIn(k.incoming, key)
	// The other keys of a removed service decide whether it may go.
	if (p.ID == id && !recorded) || p.Place == byFlag {
		return
	}
	known := len(k.conflicts)
	k.next[s.key()] = k.set(s, p, id, k.flagsFor(filekeys.ListOf(key))...)
	if len(k.conflicts) == known {
		return
	}
	c := &k.conflicts[known]
	c.variable = filekeys.ListOf(key)
	c.values = k.bothValues(c.variable, k.active[key], k.incoming[key])
	if service := k.onlyInOne(key); service != "" {
		c.variable, c.flag, c.values = service, service, ""
	}
}

// flagsFor returns the names that --overwrite accepts for a key: the key, its parents and the file.
func (k keyTracer) flagsFor(key string) []string {
	flags := []string{key}
	for at := strings.LastIndexByte(key, '.'); at > 0; at = strings.LastIndexByte(key[:at], '.') {
		flags = append(flags, key[:at])
	}
	return append(flags, filepath.Base(k.file.Path))
}

// onlyInOne returns the key of the service that contains a key, if only one of the two revisions has the service.
func (k keyTracer) onlyInOne(key string) string {
	for _, specs := range [][2]state.Spec{{k.spec, k.cluster.Spec}, {k.cluster.Spec, k.spec}} {
		for name, s := range specs[0].Services {
			service := "services." + s.LocalName()
			if _, inBoth := specs[1].Services[name]; !inBoth && strings.HasPrefix(key, service+".") {
				return service
			}
		}
	}
	return ""
}

// bothValues returns conflict.values.
func (k keyTracer) bothValues(key, active, sent string) string {
	if (active != "" && !filekeys.IsPublic(key, active)) || (sent != "" && !filekeys.IsPublic(key, sent)) {
		return ""
	}
	return fmt.Sprintf("%s in the cluster, %s in your file", cmp.Or(active, "unset"), cmp.Or(sent, "unset"))
}

// traceFlagged records an image that the deploy sets apart from the file. Only the images of files are
// remembered as replaced, so that any number of such deploys does not displace them.
func (k keyTracer) traceFlagged(service, key, own string) {
	p, _ := k.recorded(key)
	image, active := diff.ImageOf(k.spec, service), diff.ImageOf(k.cluster.Spec, service)
	if own == image {
		// A later file keeps the build unless it names another image.
		return
	}
	stale := []string{own}
	if p.Place != byFlag {
		stale = []string{active, own}
	}
	next := state.Provenance{ID: k.id([]byte(image)), Place: byFlag, Replaced: slices.Clone(p.Replaced)}
	for _, earlier := range stale {
		r := state.Replacement{ID: k.id([]byte(earlier)), Place: byFlag}
		if earlier != "" && earlier != image && !slices.Contains(next.Replaced, r) {
			next.Replaced = latest(append(next.Replaced, r))
		}
	}
	k.next[slot{key, composeFile}.key()] = next
}

// traceAfterFlag traces the image in a file, if the active image was set apart from the file. No one's file is
// expected to have that image, so the deploy may replace it with any image that is new.
func (k keyTracer) traceAfterFlag(service, key string, p state.Provenance) {
	s := slot{key, composeFile}
	image, active := diff.ImageOf(k.spec, service), diff.ImageOf(k.cluster.Spec, service)
	if image == active && k.place == onHost {
		// The hosts' files follow each deploy, and the clients' files do not.
		k.next[s.key()] = p
		return
	}
	wasReplaced := slices.ContainsFunc(p.Replaced, func(r state.Replacement) bool { return r.ID == k.id([]byte(image)) })
	wasDeployed := slices.ContainsFunc(k.cluster.RetainedSpecs(), func(spec state.Spec) bool { return diff.ImageOf(spec, service) == image })
	allowed := slices.ContainsFunc(k.flagsFor(key), func(name string) bool { return k.overwrites(k.bundle, name) })
	if image != active && (wasReplaced || wasDeployed) && k.place != onHost && !allowed {
		k.conflicts = append(k.conflicts, conflict{
			slot: s, why: "set by a deploy with --image", flag: key, values: k.bothValues(key, active, image),
			keep: fmt.Sprintf("--image %s=%s", k.spec.Services[service].LocalName(), active),
		})
	}
	id := k.idIn(k.incoming, key)
	p.Replaced = slices.DeleteFunc(slices.Clone(p.Replaced), func(r state.Replacement) bool { return r.ID == id })
	k.next[s.key()] = state.Provenance{ID: id, Place: k.place, Replaced: p.Replaced}
}

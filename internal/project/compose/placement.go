package compose

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/internal/state"
)

// placementRules returns the rules for deploy.placement.
func placementRules() rules {
	return rules{known: table{
		"constraints":           {read: each(func(r *report, p place, v *value) { readConstraint(r, p, v) }), previews: true},
		"preferences":           {read: each(rules{known: table{"spread": {read: spread, previews: true}}}.check), previews: true},
		"max_replicas_per_node": {read: integer(1, maxInstances), previews: true},
	}}
}

const (
	wantConstraint = "node.hostname == NAME or node.labels.KEY == VALUE, or the same with !="
	wantSpread     = "node.labels.KEY"
	labelPrefix    = "node.labels."
)

var (
	constraintPattern = regexp.MustCompile(`^\s*([a-zA-Z0-9._/-]+)\s*(==|!=)\s*(\S+)\s*$`)
	labelPattern      = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9._/-]*[a-zA-Z0-9])?$`)
)

// readConstraint reads a constraint. It returns the zero Constraint after
// reporting a problem.
func readConstraint(r *report, p place, v *value) state.Constraint {
	if !isScalar(r, p, v, wantConstraint) {
		return state.Constraint{}
	}
	k, ok := parseConstraint(v.text)
	if !ok {
		r.at(p, v, v.written(), wantConstraint)
	}
	return k
}

func parseConstraint(text string) (state.Constraint, bool) {
	m := constraintPattern.FindStringSubmatch(text)
	if m == nil {
		return state.Constraint{}, false
	}
	k := state.Constraint{Not: m[2] == "!=", Value: m[3]}
	if m[1] == "node.hostname" {
		return k, true
	}
	label, is := strings.CutPrefix(m[1], labelPrefix)
	k.Label = label
	return k, is && labelPattern.MatchString(label)
}

func spread(r *report, p place, v *value) {
	if !isScalar(r, p, v, wantSpread) {
		return
	}
	if label, is := strings.CutPrefix(v.text, labelPrefix); !is || !labelPattern.MatchString(label) {
		r.at(p, v, v.written(), wantSpread)
	}
}

// readPlacement reads a value that placementRules has validated.
func readPlacement(v *value) state.Placement {
	var out state.Placement
	if v == nil {
		return out
	}
	for _, k := range v.get("constraints").list() {
		if c, ok := parseConstraint(k.text); ok {
			out.Constraints = append(out.Constraints, c)
		}
	}
	for _, k := range v.get("preferences").list() {
		if s := k.get("spread"); s != nil {
			out.Spread = append(out.Spread, strings.TrimPrefix(s.text, labelPrefix))
		}
	}
	if most := v.get("max_replicas_per_node"); most != nil {
		// An invalid number has already been reported.
		out.MaxPerHost, _ = strconv.Atoi(most.text)
	}
	return out
}

// list returns the items of v, which may be nil.
func (v *value) list() []*value {
	if v == nil {
		return nil
	}
	return v.items
}

// global applies deploy.mode: global. Each host has its own copy of the service's
// volumes and directories, so the service is tied to no host.
func (b *builder) global(p place, s *state.Service, config types.ServiceConfig) {
	if config.Deploy == nil || config.Deploy.Mode != "global" {
		return
	}
	const why = "a global service runs one instance on each host"
	for _, key := range []place{{"deploy", "replicas"}, {"scale"}, {"x-autoscale"}, {"x-schedule"}} {
		if at := p.child(key...); b.value(at) != nil {
			b.path(at, why, "no "+key[len(key)-1]+", or mode: replicated")
		}
	}
	switch mode := p.child("deploy", "mode"); {
	case s.Backup.OfFiles():
		b.path(mode, why+", so there is no single copy of its files to back up", "replicated, or no x-backup")
	case s.Database != nil || s.Backup != nil:
		b.path(mode, why+", so each host would have a different database", "replicated")
	case b.awaited[s.Name]:
		b.path(mode, "another service waits for this one to complete, so it runs once", "replicated")
	}
	exclusive := s.Stateful || s.Container.PerHost() == 1 || config.NetworkMode == "host" || s.Placement.MaxPerHost == 1
	if order := b.value(p.child("deploy", "update_config", "order")); exclusive && order != nil && order.text == "start-first" {
		b.warn(p.child("deploy", "update_config", "order"), "two instances cannot share a host's data or ports, so the old instance stops before the new one starts")
	}
	s.Global, s.Update.StopFirst = true, s.Update.StopFirst || exclusive
	s.Stateful = false
	s.OneHost = false
	s.MountedFiles = nil
}

package compose

import (
	"strings"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/lbconfig"
)

// policy and ingress report the validation errors of packages autoscale and
// lbconfig at their positions in the file. They report whether the value is
// valid.

func (r *report) policy(p place, err error) bool {
	for _, e := range autoscale.PolicyErrors(err) {
		r.path(p.child(split(e.Key)...), e.Problem, "")
	}
	return r.covers(p, err)
}

func (r *report) ingress(p place, err error) bool {
	// Fields whose key in the file has a different name.
	keys := map[string]string{"sticky_cookie": "sticky.cookie", "rate_limit.per_second": "rate_limit.rate"}
	for _, e := range lbconfig.FieldErrors(err) {
		key := e.Field
		if k, ok := keys[key]; ok {
			key = k
		}
		r.path(p.child(split(key)...), e.Problem, "")
	}
	return r.covers(p, err)
}

// covers reports err at p unless it has already been reported, so that no error
// is lost. It returns true if err is nil.
func (r *report) covers(p place, err error) bool {
	if err != nil && !r.isBad(p) {
		r.path(p, err.Error(), "")
	}
	return err == nil
}

// split converts a key such as "cors.origins[0]" to a place.
func split(key string) place {
	var p place
	for part := range strings.SplitSeq(key, ".") {
		name, rest, indexed := strings.Cut(part, "[")
		if name != "" {
			p = append(p, name)
		}
		if indexed {
			p = append(p, "["+rest)
		}
	}
	return p
}

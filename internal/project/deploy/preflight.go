package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/preflight"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// CheckEdit returns an error if an edited file would lose files, miss data or expose storage. Otherwise it returns
// the commands that must precede the revision.
func (r *Releases) CheckEdit(ctx context.Context, c state.Cluster, spec state.Spec) ([]state.Command, error) {
	if _, err := r.compareMounts(ctx, c, spec, nil); err != nil {
		return nil, fmt.Errorf("%w; copy the files there, or set x-local: true on the mount", err)
	}
	first, err := r.checkStorage(ctx, c, spec, exchange.Deploy{})
	switch e, rejected := errors.AsType[*exchange.Error](err); {
	case err == nil:
		return first, nil
	case rejected && e.Status != http.StatusServiceUnavailable:
		return nil, fmt.Errorf("%w; %s", e, e.Hint)
	}
	return nil, unchecked{err}
}

// unchecked is the error of a check that may succeed if it is repeated.
type unchecked struct{ error }

// Temporary reports that the project itself is not at fault.
func (unchecked) Temporary() bool { return true }

// checkStorage is CheckEdit for a deploy, whose mounts have been compared.
func (r *Releases) checkStorage(ctx context.Context, c state.Cluster, spec state.Spec, d exchange.Deploy) ([]state.Command, error) {
	if err := r.checkVolatile(ctx, c, spec); err != nil {
		return nil, err
	}
	revision := preflight.Revision{Cluster: c, Spec: spec, MayRun: func(s state.Service, h state.Host) bool { return mayRun(c, spec, s, h) }}
	if d.Project != nil && d.Project.Checkout != nil {
		revision.Dir = d.Project.Checkout.Dir
	}
	if d.Confirm != nil {
		revision.Confirmed = d.Confirm.Storage
	}
	found, err := r.askHosts(ctx, revision)
	if err != nil {
		return nil, &exchange.Error{Status: http.StatusServiceUnavailable, Message: err.Error(), Hint: "nothing was changed; try again"}
	}
	if err := unenforcedError(found); err != nil || d.Restore != nil {
		return nil, err
	}
	imports, abandoned := revision.Data(found)
	if len(abandoned) > 0 {
		return nil, abandonedError(abandoned)
	}
	if len(imports) == 0 || d.Canary > 0 || !c.Supports(stateformat.SafeDefaults) {
		return nil, nil
	}
	return []state.Command{state.ImportStorage{Storage: imports}}, nil
}

// askHosts maps each host that is not lost to its response. Pool hosts have no data.
func (r *Releases) askHosts(ctx context.Context, revision preflight.Revision) (map[string]preflight.Findings, error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	var failed error
	found := map[string]preflight.Findings{}
	for h := range revision.Cluster.Hosts.Values() {
		q := revision.QueryFor(h)
		isOlder := h.Name != r.Host && h.Format < stateformat.SafeDefaults
		if r.Preflight == nil || q.IsEmpty() || h.IsLost() || isOlder || revision.Cluster.InPool(h.Name) {
			continue
		}
		wg.Go(func() {
			findings, err := r.Preflight(ctx, h, q)
			mu.Lock()
			defer mu.Unlock()
			if found[h.Name] = findings; err != nil {
				failed = errors.Join(failed, fmt.Errorf("check the storage on %s: %w", h.Name, err))
			}
		})
	}
	wg.Wait()
	return found, failed
}

func unenforcedError(found map[string]preflight.Findings) error {
	var all []string
	for _, host := range slices.Sorted(maps.Keys(found)) {
		if why := found[host].LacksGRPC; why != "" {
			return &exchange.Error{Status: http.StatusConflict, Message: "on " + host + ": " + why, Hint: "nothing was changed; upgrade nginx there"}
		}
		for _, message := range found[host].Unenforced {
			all = append(all, "on "+host+": "+message)
		}
	}
	if len(all) == 0 {
		return nil
	}
	return &exchange.Error{
		Status: http.StatusConflict, Message: "Docker would not apply the file " + strings.Join(all, "; "),
		Hint: "nothing was changed; change the file or that host",
	}
}

func abandonedError(all []preflight.Abandoned) error {
	var problems, remedies, flags []string
	for _, a := range all {
		problems = append(problems, a.String())
		remedies = append(remedies, a.Remedy())
		flags = append(flags, "--change-storage "+a.Service)
	}
	return &exchange.Error{
		Status: http.StatusConflict, Message: strings.Join(problems, "; "),
		Hint: fmt.Sprintf("nothing was changed; to keep the data, %s; to start without it, deploy with %s",
			strings.Join(remedies, ", and "), strings.Join(slices.Compact(flags), " ")),
	}
}

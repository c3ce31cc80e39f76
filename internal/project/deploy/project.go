package deploy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// Projects resolves compose files into specs that include their files and variables. An
// error with a Temporary method is not the project's fault.
type Projects interface {
	// Resolve parses a text with the bundle's files and variables. The bundle may be nil.
	Resolve(ctx context.Context, c state.Cluster, text []byte, b *state.Bundle) (spec state.Spec, warnings []string, err error)
	// WithImages returns the active spec with the given images, which text already has.
	WithImages(ctx context.Context, c state.Cluster, text []byte, images map[string]string) (state.Spec, error)
	// TraceKeys records who has set the keys of the compose file, and rejects a spec that would replace newer values.
	// flagged maps each service whose image is set apart from the file to the file's image, or to "".
	// A build of the file maps to itself.
	TraceKeys(ctx context.Context, c state.Cluster, spec state.Spec, b *state.Bundle, flagged map[string]string) (state.Spec, error)
	// Finish makes the hashes of a pinned spec cover its files.
	Finish(c state.Cluster, spec state.Spec) state.Spec
}

// SideProject is Projects for one side project.
type SideProject interface {
	Projects
	// CheckImageFiles returns an error if files of a spec's image have the secrets of another project.
	CheckImageFiles(c state.Cluster, spec state.Spec, b *state.Bundle, image string, files []state.InputFile) error
}

// resolve returns the spec of a deploy, whose images are already set in text.
func (r *Releases) resolve(ctx context.Context, c state.Cluster, text []byte, d exchange.Deploy) (spec state.Spec, warnings []string, err error) {
	switch {
	case d.Text == "" && d.Project != nil:
		return spec, nil, &exchange.Error{Status: http.StatusBadRequest, Message: "project requires text"}
	case r.Projects == nil:
		spec, warnings, err = r.File.Parse(ctx, text)
	case d.Text == "":
		spec, err = r.Projects.WithImages(ctx, c, text, d.Images)
	default:
		spec, warnings, err = r.Projects.Resolve(ctx, c, text, d.Project)
	}
	var temporary interface{ Temporary() bool }
	switch {
	case err == nil:
		return spec, warnings, nil
	case errors.Is(err, exchange.ErrRefused):
		return spec, nil, err
	case errors.As(err, &temporary) && temporary.Temporary():
		return spec, nil, &exchange.Error{Status: http.StatusServiceUnavailable, Message: err.Error(), Hint: "nothing was changed"}
	}
	return spec, nil, invalidFile(err)
}

// commit activates a spec and returns the active revision. An operator who edits a file on a
// host and deploys there races with the host's own commit of that edit, which is no conflict.
func (r *Releases) commit(ctx context.Context, cmd state.SetSpec, before ...state.Command) (uint64, error) {
	if p, loading := r.current().LoadingRollback(); loading {
		return cmd.Base, conflict(fmt.Errorf("a rollback to revision %d has started meanwhile", p.Command.To))
	}
	err := r.propose(ctx, append(before, cmd)...)
	if err == nil {
		return cmd.Base + 1, nil
	}
	if now := r.current(); errors.Is(err, state.ErrRefused) && now.Spec.Same(cmd.Spec) {
		return now.Spec.Revision, nil
	}
	return cmd.Base, err
}

// recordProvenance commits that a client has the active revision's values, which entitles the client to
// change them later. It creates no revision.
func (r *Releases) recordProvenance(ctx context.Context, c state.Cluster, spec state.Spec) error {
	if !spec.Same(c.Spec) || spec.Inputs == nil || c.Spec.Inputs == nil || len(spec.Inputs.Provenance) == 0 ||
		reflect.DeepEqual(spec.Inputs.Provenance, c.Spec.Inputs.Provenance) {
		return nil
	}
	_, err := r.commit(ctx, state.SetSpec{Spec: spec, Base: c.Spec.Revision})
	return err
}

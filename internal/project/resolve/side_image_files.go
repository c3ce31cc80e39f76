package resolve

import (
	"errors"
	"fmt"
	"slices"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// CheckImageFiles applies checkSecrets to files in an image of a resolved spec. The bundle may be nil.
func (s Side) CheckImageFiles(c state.Cluster, spec state.Spec, b *state.Bundle, image string, files []state.InputFile) error {
	own := *spec.Inputs
	for _, f := range files {
		with := own
		with.Files = append(slices.Clip(own.Files), f)
		spec.Inputs = &with
		_, err := s.checkSecrets(c, spec, b)
		if e, denied := errors.AsType[*exchange.Error](err); denied {
			e.Message = fmt.Sprintf("the image %s contains %q, so %s", image, f.Name, e.Message)
			e.Hint = "nothing was changed; give the preview its own image with --build, or add that file to .dockerignore and build the image again"
		}
		if err != nil {
			return err
		}
	}
	return nil
}

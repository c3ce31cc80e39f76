//go:build !linux

package volumetool

import (
	"context"
	"errors"
)

func (s *session) run(context.Context) (Result, error) { return Result{}, errors.ErrUnsupported }

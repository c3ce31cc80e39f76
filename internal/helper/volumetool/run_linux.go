package volumetool

import (
	"context"
	"errors"
	"fmt"
	"time"
)

func (s *session) run(ctx context.Context) (r Result, err error) {
	r.Began = time.Now()
	switch s.Op {
	case OpFindDatabase:
		r.Database, err = s.findDatabase()
	case OpFindWritten:
		r.Database, err = s.findWritten()
	case OpPrecopy:
		err = s.precopy()
	case OpCapture:
		r.Notes, err = s.capture(ctx)
	case OpPack:
		r.Trees, r.Notes, err = s.pack(s.out, s.Roots)
	case OpUnpack:
		r.Trees, err = s.restore()
	case OpCount:
		r.Trees, err = s.summarize(s.Roots)
	case OpRequireFiles:
		err = requireFiles(s.Roots)
	case OpEmpty:
		for _, root := range s.Roots {
			err = errors.Join(err, s.empty(root.Dir))
		}
	case OpOmit:
		for _, root := range s.Roots {
			err = errors.Join(err, s.omit(root.Dir))
		}
	case OpConfirm:
		_, err = s.eachSwap(confirm)
	case OpSync:
		for _, root := range s.Roots {
			err = errors.Join(err, syncFS(root.Dir))
		}
	case OpStage:
		r.Swaps, err = s.eachSwap(s.stage)
	case OpSettle:
		r.Swaps, err = s.eachSwap(s.settle)
	case OpSwap:
		r.Notes, err = s.swap()
	case OpDiscard:
		r.Swaps, err = s.eachSwap(s.discard)
	case OpRefresh:
		r.Notes, err = s.refresh()
	case OpGuard:
		err = s.guard(ctx)
	default:
		err = fmt.Errorf("unknown operation %q", s.Op)
	}
	return r, err
}

package state

import (
	"errors"
	"fmt"
	"testing"
)

func TestRefused(t *testing.T) {
	if err := Refused([]error{nil, nil}); err != nil {
		t.Errorf("all commands were carried out, and the error is %v", err)
	}
	no := fmt.Errorf("%w: host b not found", ErrRefused)
	err := fmt.Errorf("commit: %w", Refused([]error{nil, no, nil}))
	if !errors.Is(err, ErrRefused) {
		t.Errorf("%v does not wrap ErrRefused", err)
	}
	r, ok := errors.AsType[Refusals](err)
	if !ok || len(r) != 3 || r[0] != nil || r[1] != no {
		t.Errorf("refusals %v of %v, want one for each command", r, err)
	}
	if got, want := r.Error(), no.Error(); got != want {
		t.Errorf("the text is %q, want %q", got, want)
	}
}

package pitr

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/host/helpers"
	"github.com/supervisord/supervisord/internal/state"
)

// engineWithoutImage has no containers and cannot start any.
type engineWithoutImage struct{ helpers.Engine }

func (engineWithoutImage) List(context.Context) ([]helpers.Container, error) { return nil, nil }
func (engineWithoutImage) Start(context.Context, helpers.Spec) error {
	return errors.New("no such image")
}

func TestAReceiverReportsThatItWaitsForItsImage(t *testing.T) {
	u := &uploader{Archiver: New(Options{Host: "b", Engine: engineWithoutImage{}, Root: t.TempDir()}), service: "db"}
	var reason error
	u.FetchImage = func(context.Context, string) error {
		reason = u.silence(state.Chain{ID: testChain})
		return errors.New("no host has it")
	}
	failed := u.syncReceivers(t.Context(), []helpers.Spec{{Name: "receiver"}}, []string{"postgres:17"})
	if reason == nil || !strings.Contains(reason.Error(), "is waiting for the database's image") {
		t.Errorf("during the first fetch, the reason is %v", reason)
	}
	u.startError.Store(&failed)
	failed = u.syncReceivers(t.Context(), []helpers.Spec{{Name: "receiver"}}, []string{"postgres:17"})
	if reason.Error() != failed.Error() {
		t.Errorf("during a retry, the reason is %v, want %v", reason, failed)
	}
}

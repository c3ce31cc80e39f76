package tasks

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

// scene is a host with the staged volume of the restore db.90, which has ended.
type scene struct {
	*statetest.Scene
	Containers
	storage
	runner                 Runner
	place                  swapPlace
	replaying              bool
	listError, helperError error
	removed                string
}

func (s *scene) Current() (state.Cluster, <-chan struct{})            { return s.Build(), nil }
func (s *scene) Now() time.Time                                       { return s.Time }
func (s *scene) Propose(context.Context, ...state.Command) error      { return errors.ErrUnsupported }
func (s *scene) Settled() bool                                        { return !s.replaying }
func (s *scene) Scratches(context.Context) (map[string]string, error) { return nil, s.listError }
func (s *scene) RemoveTemporary(context.Context, string) error        { return nil }

func (s *scene) StartSwapHelper(context.Context, string, []state.Mount, bool) (string, error) {
	return "", s.helperError
}

func (s *scene) RemoveVolume(_ context.Context, name string) error {
	s.removed = name
	return nil
}

func TestStagedVolumeIsRemovedOnlyIfItCannotHoldData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := func() *scene {
			s := &scene{Scene: statetest.New(), place: swapPlace{Staged: state.Mount{Type: "volume", Source: "staged"}}}
			s.runner.Options = Options{Cluster: s, Containers: s, Notes: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
			s.runner.hostTools = &hostTools{Options: &s.runner.Options, storage: s}
			s.runner.swept.Store(true)
			return s
		}
		expect := statetest.Rules(t, ended, func(s *scene) string {
			note, err := json.Marshal(swapNote{Places: []swapPlace{s.place}})
			if err := errors.Join(err, os.WriteFile(filepath.Join(s.runner.Notes, "db.90"+swapSuffix), note, 0o600)); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			s.runner.settleSwaps(ctx)
			return s.removed
		})
		helperFails := func(message string) func(*scene) {
			return func(s *scene) {
				s.place.Mounts = []state.Mount{s.place.Staged}
				s.helperError = errors.New(message)
			}
		}
		inside := func(s *scene) { s.place.Swap.Inside = true }
		expect("the restore has ended", "staged")
		expect("an old state", "", func(s *scene) { s.replaying = true })
		expect("a state from before the restore", "", func(s *scene) { s.Index = 89 })
		expect("the state has the restore", "", func(s *scene) { s.StartTask(state.TaskRestore, "a") })
		expect("the host still works on it", "", func(s *scene) { s.runner.working = map[string]*work{"db.90": {}} })
		expect("helpers of the last daemon may run", "", func(s *scene) { s.runner.swept.Store(false) })
		expect("its helpers may run", "", func(s *scene) { s.listError = errors.New("timeout") })
		expect("a directory", "", func(s *scene) { s.place.Staged.Type = "bind" })
		expect("its content is unknown", "", inside, helperFails("timeout"))
		expect("only the live storage may be gone", "", helperFails("path does not exist"))
		expect("it is gone with the live storage", "staged", inside, helperFails("path does not exist"))
		expect("there was no live storage", "staged", helperFails("path does not exist"), func(s *scene) { s.place.Swap.Create = true })
	})
}

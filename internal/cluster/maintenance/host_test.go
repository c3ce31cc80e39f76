package maintenance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

// fakeSystem is an operating system and a Raft log that record what a host does.
type fakeSystem struct {
	cluster     state.Cluster
	boot        string
	update      Update
	rebootError error
	// rebootStarts makes Reboot set rebooting.
	rebooting, rebootStarts        bool
	broken, replaying, partitioned bool
	did                            []string
}

func (f *fakeSystem) Facts() problems.System           { return problems.System{Boot: f.boot} }
func (*fakeSystem) TryContainer(context.Context) error { return errors.ErrUnsupported }

func (f *fakeSystem) Works() bool                                    { return !f.broken }
func (f *fakeSystem) Update(context.Context, uint64) (Update, error) { return f.update, nil }
func (f *fakeSystem) Rebooting(context.Context) (bool, error)        { return f.rebooting, nil }
func (f *fakeSystem) Current() (state.Cluster, <-chan struct{})      { return f.cluster, nil }
func (f *fakeSystem) Now() time.Time                                 { return f.cluster.Time }
func (f *fakeSystem) Connected() bool                                { return !f.replaying && !f.partitioned }

func (f *fakeSystem) StartUpdate(context.Context, uint64, []string) error {
	f.did = append(f.did, "update")
	return nil
}

func (f *fakeSystem) Reboot(context.Context) error {
	f.did = append(f.did, "reboot")
	f.rebooting = f.rebootStarts
	return f.rebootError
}

func (f *fakeSystem) Propose(_ context.Context, cmds ...state.Command) error {
	f.did = append(f.did, describe(cmds))
	return nil
}

func (s *scene) hostC() Host {
	s.system.cluster = s.Build()
	return Host{Name: "c", Cluster: &s.system, System: &s.system, Look: s.view, Log: slog.New(slog.DiscardHandler)}
}

func rebooting(s *scene) { s.system.rebooting = true }

func partitioned(s *scene) { s.system.partitioned = true }

func announced(s *scene) { s.C.Reboot = s.Rebooting(0) }

func TestHostUpdatesAndRebootsOnlyInItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		expect := statetest.Rules(t, healthy, func(s *scene) string {
			ctx, cancel := context.WithTimeout(t.Context(), time.Microsecond)
			defer cancel()
			if err := follow.WatchCurrent(ctx, &s.system, s.hostC().Step); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("the loop returned %v", err)
			}
			return fmt.Sprint(s.system.did)
		})
		updating, due := at(state.MaintenanceUpdating), at(state.MaintenanceRebooting)
		command := func(s *scene) { s.Spec.Maintenance = &state.MaintenanceSettings{Exec: []string{"upgrade"}} }
		running := func(s *scene) { s.system.update = Update{Started: true, Running: true} }
		newBoot := func(s *scene) { s.system.boot = "new" }
		failing := func(s *scene) { s.system.rebootError = errors.New("no bus") }
		drained := func(s *scene) { s.C.AutoResume = true }
		expect("no round", "[]")
		expect("draining", "[]", command, at(state.MaintenanceDraining))
		expect("updating", "[update]", command, updating)
		expect("the update runs", "[]", command, updating, running)
		expect("the update has finished", "[next phase]", command, updating, func(s *scene) { s.system.update.Started = true })
		expect("no settings", "[next phase]", updating)
		expect("no command", "[next phase]", updating, func(s *scene) { s.Spec.Maintenance = &state.MaintenanceSettings{} })
		expect("the update has rebooted", "restarted during its update", command, updating, newBoot)
		expect("the reboot is due", "[reboot]", due)
		expect("an old state", "[]", due, func(s *scene) { s.system.replaying = true })
		expect("a partition", "[]", due, partitioned)
		expect("the reboot has started", "[]", due, rebooting)
		expect("the reboot fails", "cannot reboot", due, failing)
		expect("the reboot starts despite an error", "[reboot]", due, failing, func(s *scene) { s.system.rebootStarts = true })
		expect("the reboot is done", "[booted, works: false]", due, newBoot)
		expect("a reboot outside a round is done", "[booted, works: false]", announced, newBoot)
		expect("an announced reboot never came", "[booted, works: true]", announced)
		expect("another host's turn", "[booted, works: true]", drained, func(s *scene) { s.Maintain("b", state.MaintenanceRebooting) })
		expect("Docker is down", "[]", drained, func(s *scene) { s.system.broken = true })
		expect("the update of a canceled round runs", "[]", drained, running)
		expect("the reboot of a canceled round has started", "[]", drained, rebooting)
	})
}

func TestLeaveDelaysOnlyARebootThatMovesInstances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		expect := statetest.Rules(t, statetest.With(healthy, rebooting), func(s *scene) string {
			if err := s.hostC().Leave(t.Context(), func() {}); err != nil {
				return err.Error()
			}
			return strings.Join(s.system.did, ", ")
		})
		expect("only the daemon stops", "", func(s *scene) { s.system.rebooting = false })
		expect("no systemd", "", func(s *scene) { s.system.boot = "" })
		expect("a pool host", "", func(s *scene) { s.Pooled("c") })
		expect("a partition", "", partitioned)
		expect("the state is behind", "has not arrived")
		expect("an instance is left", "still runs", announced, drainC)
		expect("the instances have moved", "announce_reboot", announced, drainC, emptyC)
		expect("the host cannot be drained", "announce_reboot", announced, func(s *scene) { s.Migrate() })
	})
}

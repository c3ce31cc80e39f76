package ui_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/browsertest"
	"github.com/supervisord/supervisord/supervisor/api"
)

// withProtectedDatabase returns a cluster whose database runs on alpha, and has asked for a
// standby and a continuous backup. It also returns the ID of the primary.
func withProtectedDatabase() (b *apitest.Backend, primary string) {
	b = apitest.New()
	b.SetLocal(func(l *api.Local) { l.Connected = true })
	b.Must(state.CreateCluster{ID: "3kq7c2"})
	for _, name := range []string{"alpha", "beta", "gamma"} {
		b.Must(state.RegisterHost{Name: name, Server: name, Address: "127.0.0.1", CPUs: 8, Memory: 16 << 30, Format: state.Format})
	}
	db := apitest.ExampleSpec().Services["postgres"]
	db.Database.Standby = true
	db.Backup = &state.Backup{Engine: "postgres", To: []string{"s3://acme"}, Continuous: &state.Continuous{Keep: time.Hour, BaseEvery: time.Hour, Buffer: 1 << 30}}
	b.Must(state.SetSpec{Host: "alpha", Spec: state.Spec{Hash: "f00d", Services: map[string]state.Service{"postgres": db}}})
	return b, ready(b, 1, state.Place{Service: "postgres", Slot: 1, Host: "alpha", Revision: db.Hash})
}

// ready places an instance of the database, makes it ready and returns its ID.
func ready(b *apitest.Backend, slot int, place state.Command) string {
	b.Must(place)
	c, _ := b.Current()
	id := state.InstanceID("postgres", slot, c.Index)
	b.Must(state.Observe{ID: id, Phase: state.Ready, Container: id})
	return id
}

func TestDatabasePageFollowsStandbyAndArchive(t *testing.T) {
	b, primary := withProtectedDatabase()
	advance := func(step state.AdvancePair) {
		c, _ := b.Current()
		pair, _ := c.Pairs.Get("postgres")
		step.Service, step.Version, step.Instance = "postgres", pair.Version, primary
		b.Must(step)
	}
	tab := browsertest.Open(t, serve(t, b, "").link("admin"))
	tab.Settle()
	tab.Go("#/databases/postgres")
	tab.Shows("main", "Standby State Missing", "Not streaming Problem postgres cannot be restored", "Recoverable window None yet")

	b.Must(state.AssignStandby{Service: "postgres", Host: "beta"})
	tab.Shows("main", "State Building", "Primary host alpha", "Standby host beta")
	advance(state.AdvancePair{Step: state.StepOffer, Origin: state.PairOrigin{System: "1", User: "postgres", Directory: "/var/lib/postgresql/data", Source: "acme_data"}})
	advance(state.AdvancePair{Step: state.StepBuilt})
	ready(b, 2, state.PlaceStandby{Service: "postgres", Slot: 2, Revision: "p1"})
	advance(state.AdvancePair{Step: state.StepReport, Streaming: true, Lag: 3 * time.Second})
	tab.Shows("main", "State Asynchronous", "Replication lag 3s")
	advance(state.AdvancePair{Step: state.StepJoin})
	advance(state.AdvancePair{Step: state.StepSynced})
	tab.Shows("main", "State Synchronous")

	const bucket = "s3://acme"
	began := b.Now()
	b.Advance(10 * time.Minute)
	b.Must(
		state.ReportArchiveServer{Service: "postgres", Host: "alpha", Server: state.ArchiveServer{Installed: true, Streaming: true}},
		state.BeginChain{Service: "postgres", Host: "alpha", Chain: state.Chain{
			ID: "one", Receiver: "gamma", Source: state.ChainSource{System: "1", Timeline: 1, SegmentSize: 10}, Copies: []state.ChainCopy{{Target: bucket}},
		}},
		state.RecordWAL{Service: "postgres", Chain: "one", Copy: state.ChainCopy{Target: bucket, Start: 10, End: 90, Until: b.Now().Add(-20 * time.Second)}},
		state.RecordBase{Service: "postgres", Chain: "one", Base: &state.BaseBackup{ID: "b1", Start: 14, End: 15, Ended: began, Copies: []string{bucket}}},
	)
	tab.Shows("main", "Streaming to gamma", "The last 20s", "Last base backup 10m ago")
	tab.Settle()
	tab.Resize(browsertest.Phone)
	tab.Settle()
}

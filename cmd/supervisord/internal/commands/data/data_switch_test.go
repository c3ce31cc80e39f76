package data

import (
	"testing"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestLossesAreNamedOnlyIfThereIsAStandby(t *testing.T) {
	losses := []exchange.SwitchLoss{
		{Kind: "replication_slot", Name: "cdc"}, {Kind: "unlogged_table", Name: "shop.public.a"}, {Kind: "unlogged_table", Name: "shop.public.b"},
	}
	got := cli.DescribeLosses(api.Databases{
		Standbys: []api.Standby{{Service: "db", Host: "b"}, {Service: "alone"}},
		Databases: []api.Database{
			{Name: "alone", SwitchLosses: losses}, {Name: "db", SwitchLosses: losses}, {Name: "db", Instance: "db-2", SwitchLossesError: "timeout"},
		},
	})
	const want = `warning: a switch of db empties these unlogged tables: shop.public.a, shop.public.b
warning: a switch of db drops these replication slots: cdc
warning: cannot check db-2 for what a switch would lose: timeout
`
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

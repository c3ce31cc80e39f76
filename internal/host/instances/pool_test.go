package instances

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

type poolCluster struct{ state.Cluster }

func (c *poolCluster) Current() (state.Cluster, <-chan struct{}) { return c.Cluster, nil }

// sameLogs makes all other hosts respond with the same logs.
type sameLogs struct {
	Peers
	local Local
}

func (p sameLogs) Logs(ctx context.Context, _ string, q exchange.LogQuery, stdout, stderr io.Writer) error {
	return p.local.Logs(ctx, q, stdout, stderr)
}

func TestLogsOutliveAPoolHost(t *testing.T) {
	ctx, c := t.Context(), &poolCluster{state.New()}
	gone := c.MachinePrefix() + "mjq3k2xa"
	for _, name := range []string{"a", "b", "c"} {
		c.Hosts = c.Hosts.Put(name, state.Host{Name: name, Peer: name})
	}
	c.Instances = c.Instances.Put("1", state.Instance{Name: "web-2", Host: gone, Phase: state.Failed, Container: "crashed"})
	local := func() Local { return Local{Cluster: c, Saved: savedIn(t.TempDir(), "")} }
	pool, leader := All{Host: gone, Local: local()}, local()
	var archive bytes.Buffer
	err := errors.Join(
		pool.Saved.SaveStopped(ctx, "web-1", "older"), pool.Saved.SaveStopped(ctx, "web-1", "newer"),
		leader.Saved.SaveStopped(ctx, "web-1", "own"), pool.ExportLogs(ctx, &archive))
	if err != nil {
		t.Fatal(err)
	}
	if err := leader.Saved.Import(gone, bytes.NewReader(archive.Bytes()[:100])); err == nil {
		t.Error("a truncated archive was accepted")
	}
	for range 2 {
		if err := leader.Saved.Import(gone, bytes.NewReader(archive.Bytes())); err != nil {
			t.Fatal(err)
		}
	}
	reader := All{Host: "a", Local: local(), Peers: sameLogs{local: leader}}
	for q, want := range map[exchange.LogQuery]string{
		{Host: gone, Stopped: "web-1"}:                         "newer\n",
		{Host: gone, Stopped: "web-1", Since: time.Unix(0, 0)}: "older\nnewer\n",
		{Host: gone, Failed: "web-2"}:                          "crashed\n",
		{Host: gone, Stopped: "web-3"}:                         "",
		{Host: "b", Stopped: "web-1", Since: time.Unix(0, 0)}:  "own\n",
	} {
		var got strings.Builder
		if err := reader.Logs(ctx, q, &got, io.Discard); err != nil || got.String() != want {
			t.Errorf("%+v: %q, %v, want %q", q, &got, err, want)
		}
	}
}

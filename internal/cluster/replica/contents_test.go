package replica_test

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
)

// countingLog applies entries to a replica and counts their bytes.
type countingLog struct {
	replica *replica.Replica
	index   uint64
	size    int
}

func (l *countingLog) Propose(_ context.Context, data []byte) (any, uint64, error) {
	l.index, l.size = l.index+1, l.size+len(data)
	return l.replica.Apply(raftstore.Entry{Index: l.index, Data: data}), l.index, nil
}

func (*countingLog) Stats() raftstore.Stats { return raftstore.Stats{} }

type nullCipher struct{}

func (nullCipher) Seal(_ string, plain []byte, _ string) ([]byte, error)  { return plain, nil }
func (nullCipher) Open(_ string, sealed []byte, _ string) ([]byte, error) { return sealed, nil }

func TestImageDeploysStoreFilesOnce(t *testing.T) {
	const deploys, least, most = 1000, 1 << 20, 5 << 20
	r := replica.New()
	r.UseKeys(replica.Keys{Cipher: nullCipher{}, Shared: func(context.Context) (string, error) { return "key", nil }})
	log := &countingLog{replica: r}
	p := replica.NewProposer(log, r)
	if err := p.Propose(t.Context(), state.CreateCluster{ID: "c"}, state.RegisterHost{Name: "a", Server: "a", Format: state.Format}); err != nil {
		t.Fatal(err)
	}
	in := &state.Inputs{}
	for n := range 4 {
		name := fmt.Sprint(n)
		in.Files = append(in.Files, state.InputFile{ID: name, Name: name, Data: bytes.Repeat([]byte(name), 256<<10)})
	}
	for n := range deploys {
		image := fmt.Sprint("app:", n)
		web := state.Service{Name: "web", Hash: image, Container: state.Container{Image: image}}
		spec := state.Spec{Hash: image, Inputs: in, Services: map[string]state.Service{"web": web}}
		if err := p.Propose(t.Context(), state.SetSpec{Spec: spec, Base: uint64(n), By: "a test"}); err != nil {
			t.Fatal(err)
		}
	}
	runtime.GC()
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	t.Logf("%d deploys, %d KiB of entries, %d KiB of heap", deploys, log.size>>10, memory.HeapAlloc>>10)
	if log.size < least || log.size > most {
		t.Errorf("the entries have %d bytes, want %d to %d", log.size, least, most)
	}
	c, _ := r.Current()
	for _, spec := range c.RetainedSpecs() {
		if data := spec.Inputs.Files[3].Data; !bytes.Equal(data, in.Files[3].Data) || &data[0] != &c.Spec.Inputs.Files[3].Data[0] {
			t.Errorf("revision %d has other content, or a second copy", spec.Revision)
		}
	}
}

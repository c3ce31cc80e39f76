package raftstore

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestFabricatedResponseSharesNoMemoryWithRequest(t *testing.T) {
	_, unconnected := raft.NewInmemTransport("leader")
	l := newLease(unconnected, time.Hour, &activity{})
	l.factor.Store(2)
	request := raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ID: []byte("h2"), Addr: []byte("h2:7946")}, Term: 1}
	var response raft.AppendEntriesResponse
	if err := l.AppendEntries("h1", "h1:7946", &request, &response); err != nil || !response.Success {
		t.Fatalf("the response is %+v (%v)", response, err)
	}
	l.asking.Wait()

	// The transport decodes the next real response into the same slices.
	copy(response.ID, "h1")
	copy(response.Addr, "h1:7946")
	if string(request.ID) != "h2" || string(request.Addr) != "h2:7946" {
		t.Errorf("the next heartbeat names %s at %s as the leader", request.ID, request.Addr)
	}
}

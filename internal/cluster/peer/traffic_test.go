package peer

import (
	"reflect"
	"testing"
	"time"

	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

func TestTrafficIsReadAsWritten(t *testing.T) {
	var counts accesslog.Counts
	for _, a := range []accesslog.Attempt{{Status: 200, Took: 400 * time.Millisecond}, {Status: 502, Took: time.Second}, {Took: time.Minute}} {
		counts.Add(a)
	}
	want := map[string]accesslog.Counts{"web-1.5": counts, "web-2.5": counts}
	if got, err := unpackTraffic(packTraffic(want)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestTruncatedTrafficIsRejected(t *testing.T) {
	counts := accesslog.Counts{Requests: 300, Clients: []uint32{1 << 31}, Buckets: []uint64{0, 300}}
	data := packTraffic(map[string]accesslog.Counts{"web-1.5": counts, "web-2.5": counts})
	for n := 1; n < len(data); n++ {
		if got, err := unpackTraffic(data[:n]); err == nil {
			t.Errorf("%d of %d bytes are read as %v", n, len(data), got)
		}
	}
}

func TestTrafficOfOtherVersionsIsRead(t *testing.T) {
	for name, data := range map[string][]byte{
		"fewer values": {1, 1, 'a', 2, 7, 3},
		"no parts":     {1, 1, 'a', 10, 7, 3, 0, 0, 0, 0, 0, 0, 0, 0},
		"more values":  {1, 1, 'a', 13, 7, 3, 0, 0, 0, 0, 0, 0, 0, 0, 0, 9, 9},
	} {
		got, err := unpackTraffic(data)
		if err != nil || !reflect.DeepEqual(got, map[string]accesslog.Counts{"a": {Requests: 7, Errors: 3}}) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

package socket

import (
	"net"
	"testing"
	"time"
)

func TestForEndsOnTimeAndReportsATakenPort(t *testing.T) {
	if err := AcceptFor(t.Context(), 10*time.Millisecond, []string{"127.0.0.1:0"}); err != nil {
		t.Error(err)
	}
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	if AcceptFor(t.Context(), time.Minute, []string{"127.0.0.1:0", taken.Addr().String()}) == nil {
		t.Error("a port that is taken is no error")
	}
}

package balance

import (
	"net"
	"syscall"
	"testing"
)

func TestShortageOfFilesDoesNotTurnIPv6Off(t *testing.T) {
	for cause, want := range map[error]bool{syscall.EMFILE: true, syscall.EAFNOSUPPORT: false} {
		if got := hasIPv6(func(string, string) (net.Listener, error) { return nil, &net.OpError{Err: cause} }); got != want {
			t.Errorf("after %q, hasIPv6 is %v", cause, got)
		}
	}
}

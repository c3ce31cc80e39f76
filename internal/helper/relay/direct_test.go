package relay

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/helper/vip"
)

func TestResetIsSentEvenIfTheProcessStalls(t *testing.T) {
	peer, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	leg := vip.Leg{Local: netip.MustParseAddrPort("127.0.0.1:0"), Peer: peer.Addr().(*net.TCPAddr).AddrPort()}
	if err := errors.Join(resetPeer(t.Context(), leg, time.Nanosecond), peer.SetDeadline(time.Now().Add(time.Minute))); err != nil {
		t.Fatal(err)
	}
	c, err := peer.Accept()
	if err != nil {
		t.Fatalf("the peer got no SYN: %v", err)
	}
	c.Close()
}

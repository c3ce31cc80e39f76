package relay

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/supervisord/supervisord/internal/helper/socket"
)

// request is the first message from a local proxy. A request without a port
// subscribes to the instance's list of ports.
type request struct {
	Instance string `json:"instance"`
	Port     int    `json:"port,omitempty"`
	// Loopback is the loopback port that the client will request from the relay at Port.
	Loopback int `json:"loopback,omitempty"`
	// Client is the connection that the local proxy has accepted. Earlier versions omit it.
	Client socket.Conn `json:"client,omitzero"`
}

// answer is the gateway's response. It is sent once before the connection's
// data, or repeatedly for a port subscription.
type answer struct {
	Error string `json:"error,omitempty"`
	Ports []int  `json:"ports,omitempty"`
	// Loopback reports that the connection already leads to request.Loopback.
	Loopback bool `json:"loopback,omitempty"`
}

// maxFrame is large enough for a list of 65535 ports.
const maxFrame = 512 << 10

// send writes a length-prefixed JSON value in a single write.
func send(to io.Writer, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if len(text) > math.MaxUint32 {
		return errors.New("the frame is too large to send")
	}
	frame := binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(text)), uint32(len(text)))
	_, err = to.Write(append(frame, text...))
	return err
}

// receive reads exactly one value written by send, because the bytes after it
// belong to the caller.
func receive(from io.Reader, v any) error {
	var head [4]byte
	if _, err := io.ReadFull(from, head[:]); err != nil {
		return err
	}
	n := binary.BigEndian.Uint32(head[:])
	if n > maxFrame {
		return fmt.Errorf("a frame of %d bytes exceeds the maximum of %d", n, maxFrame)
	}
	text := make([]byte, n)
	if _, err := io.ReadFull(from, text); err != nil {
		return err
	}
	return json.Unmarshal(text, v)
}

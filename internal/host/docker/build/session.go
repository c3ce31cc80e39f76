package build

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/supervisord/supervisord/internal/host/docker"
)

// During a build, BuildKit requests credentials and secrets by gRPC over a
// connection that the client opens. There are only three calls with one or two
// fields each, so the protocol is implemented here. BuildKit's library would
// pull in gRPC and containerd and add 6 MB to the binary.

const (
	callCredentials = "/moby.filesync.v1.Auth/Credentials"
	callSecret      = "/moby.buildkit.secrets.v1.Secrets/GetSecret"
	callHealth      = "/grpc.health.v1.Health/Check"
)

// gRPC status codes.
const (
	codeOK            = 0
	codeUnknown       = 2
	codeNotFound      = 5
	codeUnimplemented = 12
)

// dialer opens a hijacked HTTP connection.
type dialer interface {
	DialHijack(ctx context.Context, url, proto string, meta map[string][]string) (net.Conn, error)
}

// session serves Docker's calls during a build.
type session struct {
	id string
	// secrets maps IDs to files, and values maps further IDs to their content.
	secrets, values map[string]string
	server          *http.Server
	done            chan error
	mu              sync.Mutex
	// err holds the errors of calls that could not be served.
	err error
}

// open starts a session with Docker.
func open(ctx context.Context, api dialer, secrets, values map[string]string) (*session, error) {
	s := &session{id: rand.Text(), secrets: secrets, values: values, done: make(chan error, 1)}
	conn, err := api.DialHijack(ctx, "/session", "h2c", map[string][]string{
		"X-Docker-Expose-Session-Uuid":        {s.id},
		"X-Docker-Expose-Session-Name":        {"supervisord"},
		"X-Docker-Expose-Session-Grpc-Method": {callCredentials, callSecret, callHealth},
	})
	// The client reports the status only as text. Docker has deprecated the endpoint in API 1.53.
	if err != nil && strings.HasSuffix(err.Error(), "received 404") {
		return nil, errors.New("this Docker has no /session endpoint; build the image with docker build, and deploy it without --build")
	}
	if err != nil {
		return nil, fmt.Errorf("open a session: %w", err)
	}
	s.server = &http.Server{Handler: http.HandlerFunc(s.serve), Protocols: new(http.Protocols)}
	s.server.Protocols.SetUnencryptedHTTP2(true)
	go func() { s.done <- s.server.Serve(&singleConnListener{conn: conn, closed: make(chan struct{})}) }()
	return s, nil
}

func (s *session) close() error {
	err := s.server.Close()
	if end := <-s.done; !errors.Is(end, http.ErrServerClosed) {
		err = errors.Join(err, end)
	}
	return err
}

// failed returns the errors of calls that could not be served, which Docker's
// own error may omit.
func (s *session) failed() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// serve handles one gRPC call.
func (s *session) serve(w http.ResponseWriter, r *http.Request) {
	answer, code, err := s.answer(r)
	h := w.Header()
	h.Set("Content-Type", "application/grpc")
	h.Set("Trailer", "Grpc-Status, Grpc-Message")
	if err == nil {
		frame := binary.BigEndian.AppendUint32([]byte{0}, uint32(len(answer)))
		// If the write fails, Docker notices the missing status.
		_, _ = w.Write(append(frame, answer...))
	} else {
		h.Set("Grpc-Message", url.PathEscape(err.Error()))
	}
	h.Set("Grpc-Status", strconv.Itoa(code))
}

func (s *session) answer(r *http.Request) (answer []byte, code int, err error) {
	asked, err := firstField(r.Body)
	if err != nil {
		return nil, codeUnknown, err
	}
	switch r.URL.Path {
	case callHealth:
		const serving = 1
		return protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), serving), codeOK, nil
	case callCredentials:
		login, err := docker.Login(asked)
		if err != nil {
			return nil, codeUnknown, s.fail(err)
		}
		if login.IdentityToken != "" {
			// BuildKit expects an empty user name with a token.
			login.Username, login.Password = "", login.IdentityToken
		}
		return appendText(appendText(nil, 1, []byte(login.Username)), 2, []byte(login.Password)), codeOK, nil
	case callSecret:
		if value, ok := s.values[asked]; ok {
			return appendText(nil, 1, []byte(value)), codeOK, nil
		}
		file, ok := s.secrets[asked]
		if !ok {
			// The Dockerfile determines whether the secret is required.
			return nil, codeNotFound, fmt.Errorf("secret %s is not in build.secrets, or its variable is not set", asked)
		}
		data, err := os.ReadFile(file)
		if err != nil {
			return nil, codeUnknown, s.fail(fmt.Errorf("secret %s: %w", asked, err))
		}
		return appendText(nil, 1, data), codeOK, nil
	}
	return nil, codeUnimplemented, errors.New("unknown call")
}

func (s *session) fail(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = errors.Join(s.err, err)
	return err
}

func appendText(to []byte, field protowire.Number, text []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(to, field, protowire.BytesType), text)
}

// maxCall limits the size of a request from Docker.
const maxCall = 1 << 20

// firstField returns the string in field 1 of a message, or "" if it is absent.
func firstField(body io.Reader) (string, error) {
	var head [5]byte
	if _, err := io.ReadFull(body, head[:]); err != nil {
		return "", fmt.Errorf("read a call: %w", err)
	}
	size := binary.BigEndian.Uint32(head[1:])
	if head[0] != 0 || size > maxCall {
		return "", errors.New("read a call: it is compressed or too long")
	}
	message := make([]byte, size)
	if _, err := io.ReadFull(body, message); err != nil {
		return "", fmt.Errorf("read a call: %w", err)
	}
	var text string
	err := fields(message, func(field protowire.Number, data []byte, _ uint64) {
		if field == 1 {
			text = string(data)
		}
	})
	return text, err
}

// singleConnListener is a listener that yields one existing connection.
type singleConnListener struct {
	conn   net.Conn
	once   sync.Once
	closed chan struct{}
}

// Accept implements net.Listener.
func (l *singleConnListener) Accept() (net.Conn, error) {
	conn := l.conn
	l.conn = nil
	if conn != nil {
		return conn, nil
	}
	<-l.closed
	return nil, net.ErrClosed
}

// Close implements net.Listener.
func (l *singleConnListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *singleConnListener) Addr() net.Addr { return &net.UnixAddr{Name: "the engine", Net: "unix"} }

package notify

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"net"
	"net/http/httptest"
	"net/textproto"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// mailServer handles one SMTP session as the large providers do: it rejects a greeting
// with an unqualified name, and offers its mechanisms only after STARTTLS.
type mailServer struct {
	tls        *tls.Config
	mechanisms string
	// accept is the reply to the message.
	accept string
	to     []string
	stored bool
	// greylisting defers the recipients whose address contains "grey".
	greylisting bool
}

func (s *mailServer) serve(conn net.Conn) error {
	c, encrypted, loggedIn := textproto.NewConn(conn), false, false
	reply := "220 ready"
	for {
		if err := c.PrintfLine("%s", reply); err != nil {
			return err
		}
		if reply == "220 start" {
			c, encrypted = textproto.NewConn(tls.Server(conn, s.tls)), true
		}
		line, err := c.ReadLine()
		verb, argument, _ := strings.Cut(line, " ")
		switch {
		case err != nil || verb == "QUIT":
			return err
		case (verb == "EHLO" || verb == "HELO") && !strings.Contains(argument, "."):
			reply = "421 try again later"
		case verb == "EHLO" && encrypted:
			reply = "250-hello\r\n250 AUTH " + s.mechanisms
		case verb == "EHLO":
			reply = "250-hello\r\n250 STARTTLS"
		case verb == "STARTTLS":
			reply = "220 start"
		case verb == "AUTH":
			if reply, loggedIn = "535 wrong", s.login(c, argument); loggedIn {
				reply = "235 welcome"
			}
		case !loggedIn && s.mechanisms != "":
			reply = "530 log in first"
		case verb == "RCPT" && strings.Contains(argument, "gone"):
			reply = "550 no such user"
		case verb == "RCPT" && strings.Contains(argument, "grey") && s.greylisting:
			reply = "450 greylisted"
		case verb == "RCPT":
			reply, s.to = "250 ok", append(s.to, argument)
		case verb == "DATA":
			if err := c.PrintfLine("354 go on"); err != nil {
				return err
			}
			text, _ := c.ReadDotBytes() // the next reply fails too
			reply, s.stored = s.accept, strings.HasPrefix(s.accept, "250") && strings.Contains(string(text), "web is down")
		default:
			reply = "250 ok"
		}
	}
}

func (s *mailServer) login(c *textproto.Conn, argument string) bool {
	encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	if argument != "LOGIN" {
		return strings.Contains(s.mechanisms, "PLAIN") && argument == "PLAIN "+encode("\x00svd\x00s3cret")
	}
	for _, step := range [][2]string{{"Username:", "svd"}, {"Password:", "s3cret"}} {
		if c.PrintfLine("334 %s", encode(step[0])) != nil {
			return false
		}
		if line, err := c.ReadLine(); err != nil || line != encode(step[1]) {
			return false
		}
	}
	return true
}

func TestMail(t *testing.T) {
	certified := httptest.NewTLSServer(nil)
	certified.Close()
	roots := x509.NewCertPool()
	roots.AddCert(certified.Certificate())
	alert := down().Alert
	m := newMessage(state.Cluster{ID: "c1"}, "a", "ops", epoch, []state.Event{{Seq: 1, At: epoch, Kind: state.EventProblemRaised, Alert: &alert}})
	for name, tc := range map[string]struct {
		mechanisms, password, to, accept string
		// delivered is the number of recipients that get the message.
		delivered int
		err       string
		final     bool
	}{
		"LOGIN only":              {"LOGIN XOAUTH2", "s3cret", "a b", "250 ok", 2, "", false},
		"PLAIN":                   {"LOGIN PLAIN", "s3cret", "a", "250 ok", 1, "", false},
		"no known mechanism":      {"XOAUTH2", "s3cret", "a", "250 ok", 0, "neither PLAIN nor LOGIN", false},
		"wrong password":          {"LOGIN", "other", "a", "250 ok", 0, "535", false},
		"one rejected recipient":  {"LOGIN", "s3cret", "gone a", "250 ok", 1, "rejected the recipient gone@example.com: 550", true},
		"all recipients rejected": {"LOGIN", "s3cret", "gone", "250 ok", 0, "550", false},
		"rejected content":        {"LOGIN", "s3cret", "a", "554 spam", 0, "554", true},
		"deferred":                {"LOGIN", "s3cret", "a", "451 later", 0, "451", false},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			s, done := &mailServer{tls: certified.TLS, mechanisms: tc.mechanisms, accept: tc.accept}, make(chan error, 1)
			go func() {
				conn, err := l.Accept()
				if err == nil {
					err = s.serve(conn)
					conn.Close()
				}
				done <- err
			}()
			r := state.Receiver{Server: l.Addr().String(), User: "svd", From: "svd@example.com"}
			for to := range strings.FieldsSeq(tc.to) {
				r.To = append(r.To, to+"@example.com")
			}
			err = mail(t.Context(), r, tc.password, roots, m)
			session := wait.Receive(t, "the SMTP session", done)
			if (err == nil) != (tc.err == "") || (err != nil && !strings.Contains(err.Error(), tc.err)) || failureOf(err).final != tc.final {
				t.Errorf("got %v (final: %v), want %q; the server's session ended with %v", err, failureOf(err).final, tc.err, session)
			}
			if s.stored != (tc.delivered > 0) || (s.stored && len(s.to) != tc.delivered) {
				t.Errorf("stored: %v, for %q", s.stored, s.to)
			}
		})
	}
}

func TestDeferredRecipientGetsTheMessageLater(t *testing.T) {
	testenv.CI(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var sessions []string
	var serving sync.WaitGroup
	defer serving.Wait()
	defer l.Close()
	serving.Go(func() {
		for n := 0; ; n++ {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			s := &mailServer{accept: "250 ok", greylisting: n < 2}
			if err := s.serve(conn); err != nil {
				t.Log("the session ended with", err)
			}
			conn.Close()
			mu.Lock()
			sessions = append(sessions, strings.Join(s.to, " "))
			mu.Unlock()
		}
	})
	c := shared(t, state.Receiver{
		Type: state.ReceiverEmail, Server: l.Addr().String(), Security: securityNone,
		From: "svd@example.com", To: []string{"a@example.com", "grey@example.com"},
	})
	sender := host("a", c)
	defer leads(t, sender)()
	if err := c.Propose(t.Context(), down()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "three attempts", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(sessions) == 3
	})
	if want := []string{"TO:<a@example.com>", "", "TO:<grey@example.com>"}; !slices.Equal(sessions, want) {
		t.Errorf("the server accepted %q, want %q", sessions, want)
	}
	if status := sender.Receivers()[0]; status.Error != "" {
		t.Errorf("the receiver is failing: %s", status.Error)
	}
}

func TestHelloName(t *testing.T) {
	for hostname, want := range map[string]string{"web1.acme.test": "web1.acme.test", "web1": "example.com", "localhost.localdomain": "example.com", "": "example.com"} {
		if got := helloName(hostname, "svd@example.com"); got != want {
			t.Errorf("%q greets as %q, want %q", hostname, got, want)
		}
	}
}

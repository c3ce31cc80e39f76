package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/smtp"
	"net/textproto"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Encryption modes for the connection to a mail server.
const (
	securityStartTLS = "starttls"
	securityTLS      = "tls"
	securityNone     = "none"
)

// mail sends a message by SMTP.
func mail(ctx context.Context, r state.Receiver, password string, roots *x509.CertPool, m message) error {
	host, _, err := net.SplitHostPort(r.Server)
	if err != nil {
		return err
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", r.Server)
	if err != nil {
		return err
	}
	defer conn.Close()
	plain := conn
	// Closing the connection interrupts the pending call, which reports the failure.
	defer context.AfterFunc(ctx, func() { _ = plain.Close() })()
	encrypted := &tls.Config{ServerName: host, RootCAs: roots}
	security := cmp.Or(r.Security, securityStartTLS)
	if security == securityTLS {
		conn = tls.Client(conn, encrypted)
	}
	c, err := smtp.NewClient(conn, host)
	if err != nil {
		return fmt.Errorf("connect to the mail server: %w", err)
	}
	defer c.Close()
	// Without a host name, the sender's domain is used.
	name, _ := os.Hostname()
	if err := c.Hello(helloName(name, r.From)); err != nil {
		return fmt.Errorf("greet the mail server: %w", err)
	}
	if security == securityStartTLS {
		if ok, _ := c.Extension("STARTTLS"); !ok {
			return errors.New("the mail server does not offer STARTTLS: set security to tls, or to none on a trusted network")
		}
		if err := c.StartTLS(encrypted); err != nil {
			return fmt.Errorf("encrypt the connection to the mail server: %w", err)
		}
	}
	if r.User != "" {
		if err := authenticate(c, host, r.User, password); err != nil {
			return fmt.Errorf("log in to the mail server as %s: %w", r.User, err)
		}
	}
	err = submit(c, r, m)
	// The outcome is known, so an error here does not matter.
	_ = c.Quit()
	return err
}

// helloName returns the name with which this host greets a mail server. Many servers
// reject a name that is not fully qualified.
func helloName(hostname, from string) string {
	if strings.Contains(hostname, ".") && !strings.HasPrefix(hostname, "localhost.") {
		return hostname
	}
	return from[strings.LastIndex(from, "@")+1:]
}

// authenticate logs in with PLAIN or, if the server offers only that, with LOGIN.
func authenticate(c *smtp.Client, host, user, password string) error {
	_, offer := c.Extension("AUTH")
	switch offered := strings.Fields(strings.ToUpper(offer)); {
	case slices.Contains(offered, "PLAIN"):
		return c.Auth(smtp.PlainAuth("", user, password, host))
	case slices.Contains(offered, "LOGIN"):
		return c.Auth(&loginAuth{replies: []string{user, password}})
	}
	return fmt.Errorf("the server supports neither PLAIN nor LOGIN; it offers %q", offer)
}

// loginAuth is the LOGIN mechanism, which Microsoft 365 requires and net/smtp lacks. The
// prompts differ among servers, but their order does not.
type loginAuth struct{ replies []string }

func (a *loginAuth) Start(server *smtp.ServerInfo) (string, []byte, error) {
	if !server.TLS {
		return "", nil, errors.New("the connection is not encrypted")
	}
	return "LOGIN", nil, nil
}

func (a *loginAuth) Next(_ []byte, more bool) ([]byte, error) {
	if !more {
		return nil, nil
	}
	if len(a.replies) == 0 {
		return nil, errors.New("the server sent an unexpected prompt")
	}
	reply := a.replies[0]
	a.replies = a.replies[1:]
	return []byte(reply), nil
}

// submit sends a message to the recipients that the server accepts.
func submit(c *smtp.Client, r state.Receiver, m message) error {
	if err := c.Mail(r.From); err != nil {
		return fmt.Errorf("the mail server rejected the sender %s: %w", r.From, err)
	}
	var rejected, deferred []string
	for _, to := range r.To {
		err := c.Rcpt(to)
		if reply, replied := errors.AsType[*textproto.Error](err); replied {
			if reply.Code < 500 {
				deferred = append(deferred, to)
			}
			rejected = append(rejected, fmt.Sprintf("the mail server rejected the recipient %s: %s", to, strings.Join(strings.Fields(err.Error()), " ")))
		} else if err != nil {
			return err
		}
	}
	if len(rejected) == len(r.To) {
		return errors.New(strings.Join(rejected, "; "))
	}
	text, err := formatEmail(r, m)
	if err != nil {
		return err
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	if _, err := w.Write(text); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		reply, replied := errors.AsType[*textproto.Error](err)
		return failure{error: fmt.Errorf("the mail server did not accept the message: %w", err), final: replied && reply.Code >= 500}
	}
	if len(rejected) > 0 {
		return failure{
			error: errors.New(strings.Join(rejected, "; ") + "; the other recipients got the message"),
			final: true, partial: true, deferred: deferred, refused: len(rejected) > len(deferred),
		}
	}
	return nil
}

// formatEmail returns the email's header and body.
func formatEmail(r state.Receiver, m message) ([]byte, error) {
	var b bytes.Buffer
	// The Message-ID lets a mail server or client drop duplicates.
	_, domain, _ := strings.Cut(r.From, "@")
	for _, field := range [][2]string{
		{"From", r.From}, {"To", strings.Join(r.To, ", ")}, {"Subject", mime.QEncoding.Encode("utf-8", m.title())},
		{"Date", m.at.Format(time.RFC1123Z)}, {"Message-ID", "<" + m.id + "@" + domain + ">"}, {"Auto-Submitted", "auto-generated"},
		{"MIME-Version", "1.0"}, {"Content-Type", "text/plain; charset=utf-8"}, {"Content-Transfer-Encoding", "quoted-printable"},
	} {
		fmt.Fprintf(&b, "%s: %s\r\n", field[0], field[1])
	}
	b.WriteString("\r\n")
	w := quotedprintable.NewWriter(&b)
	if _, err := w.Write([]byte(strings.ReplaceAll(m.text(100_000), "\n", "\r\n") + "\r\n\r\nsent by supervisord on " + m.host + "\r\n")); err != nil {
		return nil, err
	}
	return b.Bytes(), w.Close()
}

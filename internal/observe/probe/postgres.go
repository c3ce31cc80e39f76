package probe

import (
	"fmt"
	"net"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/supervisord/supervisord/internal/base/text"
)

// The role and database that a check uses. Nearly every server has them, which
// keeps its log quiet, but the check works without them.
const (
	postgresUser     = "postgres"
	postgresDatabase = "postgres"
	// maxPostgresMessage limits the size of a response. A server's first
	// message is far smaller.
	maxPostgresMessage = 64 << 10
	// postgresTooMany is too_many_connections.
	postgresTooMany = "53300"
)

// askPostgres works like pg_isready: it starts a session and inspects the first
// response. An authentication request means healthy, and the session ends
// there, so no failed login is logged. It sends nothing secret and so uses no
// TLS; a server that requires TLS responds with an error of class 28. See
// https://www.postgresql.org/docs/current/errcodes-appendix.html.
func askPostgres(conn net.Conn) error {
	f := pgproto3.NewFrontend(conn, conn)
	f.SetMaxBodyLen(maxPostgresMessage)
	f.Send(&pgproto3.StartupMessage{
		ProtocolVersion: pgproto3.ProtocolVersion30,
		Parameters: map[string]string{
			"user": postgresUser, "database": postgresDatabase, "application_name": userAgent,
		},
	})
	if err := f.Flush(); err != nil {
		return err
	}
	for {
		m, err := f.Receive()
		if err != nil {
			return fmt.Errorf("not a PostgreSQL response: %w", err)
		}
		switch m := m.(type) {
		case *pgproto3.NoticeResponse, *pgproto3.NegotiateProtocolVersion:
			// Allowed at any time. The real response follows.
		case *pgproto3.ErrorResponse:
			return judgePostgres(m)
		case pgproto3.AuthenticationResponseMessage:
			// Just disconnect. A server that is waiting for a password logs any
			// other message, even Terminate.
			return nil
		default:
			return badAnswer("not a PostgreSQL response: unexpected message %T", m)
		}
	}
}

// judgePostgres returns nil if an error response shows that the server accepts
// connections, which is the case if it rejects the user (class 28), the
// database (3D) or the privileges (42501). A server at its connection limit
// also counts as healthy, because replacing it would make things worse.
func judgePostgres(m *pgproto3.ErrorResponse) error {
	switch {
	case strings.HasPrefix(m.Code, "28"), strings.HasPrefix(m.Code, "3D"), m.Code == "42501", m.Code == postgresTooMany:
		return nil
	}
	return badAnswer("%s (SQLSTATE %s)", text.Line(m.Message), text.Line(m.Code))
}

// Command shop is a typical application: each request uses a database and a
// cache through connection pools. A pooled connection that turns out to be
// closed is replaced once, as in common libraries. All other failures reach the
// client.
//
// "shop answers HOST:PORT DURATION" prints the longest period in which no new
// connection to a Redis server got a response, the number of attempts, and the
// number of failures.
//
// "shop migrate" creates the tables, and "shop uploads" stores files.
package main

import (
	"bufio"
	"cmp"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
)

func main() {
	if len(os.Args) == 4 && os.Args[1] == "answers" {
		long, err := time.ParseDuration(os.Args[3])
		if err != nil {
			log.Fatal(err)
		}
		watch(os.Args[2], long)
		return
	}
	password := cmp.Or(os.Getenv("DB_PASSWORD"), "secret")
	db := pool{idle: make(chan connection, 8), dial: func() (connection, error) { return dialPostgres("db:5432", password) }}
	cache := pool{idle: make(chan connection, 8), dial: func() (connection, error) { return dialRedis("cache:6379") }}
	switch strings.Join(os.Args[1:], " ") {
	case "migrate":
		migrate(&db)
		return
	case "uploads":
		serveUploads("/uploads")
	default:
		serveStores(&db, &cache)
	}
	http.HandleFunc("/health", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		id, err := strconv.Atoi(r.URL.Query().Get("id"))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		query := fmt.Sprintf("SELECT count(*) FROM (SELECT FROM sales WHERE id > %d LIMIT 100) s", id)
		if r.Method == http.MethodPost {
			query = fmt.Sprintf("INSERT INTO sales VALUES (%d, 'load') ON CONFLICT DO NOTHING", id)
		}
		for _, step := range []struct {
			pool  *pool
			query string
		}{{&db, query}, {&cache, fmt.Sprintf("SET sale:%d load\r\n", id)}} {
			if _, err := step.pool.do(step.query); err != nil {
				log.Printf("%s: %v", step.query, err)
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
		}
	})
	log.Fatal(http.ListenAndServe(":4000", nil))
}

// connection is a connection to a server that runs queries.
type connection interface {
	net.Conn
	// do returns the values of the result, one on each line.
	do(query string) (string, error)
}

type pool struct {
	idle chan connection
	dial func() (connection, error)
}

func (p *pool) do(query string) (string, error) {
	select {
	case c := <-p.idle:
		if result, err := p.use(c, query); err == nil || refused(err) {
			return result, err
		}
		// The connection was closed while idle.
	default:
	}
	c, err := p.dial()
	if err != nil {
		return "", err
	}
	return p.use(c, query)
}

func (p *pool) use(c connection, query string) (string, error) {
	result, err := c.do(query)
	if err != nil {
		err = fmt.Errorf("%s: %w", c.RemoteAddr(), err)
		return "", errors.Join(err, c.Close())
	}
	select {
	case p.idle <- c:
		return result, nil
	default:
		return result, c.Close()
	}
}

// refusal is an error response from a working server.
type refusal string

func (r refusal) Error() string { return string(r) }

func refused(err error) bool {
	_, is := errors.AsType[refusal](err)
	return is
}

type redis struct {
	net.Conn
	in *bufio.Reader
}

func dialRedis(address string) (connection, error) {
	c, err := net.DialTimeout("tcp", address, 5*time.Second)
	if err != nil {
		return nil, err
	}
	return redis{c, bufio.NewReader(c)}, nil
}

func (c redis) do(query string) (string, error) {
	if _, err := io.WriteString(c, query); err != nil {
		return "", err
	}
	var result strings.Builder
	for left := 1; left > 0; left-- {
		line, err := c.in.ReadString('\n')
		if err != nil {
			return "", err
		}
		n, err := strconv.Atoi(strings.TrimSpace(line[1:]))
		switch {
		case line[0] == '+':
		case line[0] == '*' && err == nil:
			left += n
		case line[0] == '$' && err == nil:
			if _, err := io.CopyN(&result, c.in, int64(n+len("\r\n"))); err != nil {
				return "", err
			}
		default:
			return "", errors.New(line)
		}
	}
	return result.String(), nil
}

type postgres struct {
	net.Conn
	*pgproto3.Frontend
}

func dialPostgres(address, password string) (connection, error) {
	conn, err := net.DialTimeout("tcp", address, 5*time.Second)
	if err != nil {
		return nil, err
	}
	c := postgres{conn, pgproto3.NewFrontend(conn, conn)}
	c.Frontend.Send(&pgproto3.StartupMessage{ProtocolVersion: pgproto3.ProtocolVersion30, Parameters: map[string]string{"user": "postgres", "database": "shop"}})
	if err := c.settle(password, io.Discard); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", conn.RemoteAddr(), err), conn.Close())
	}
	return c, nil
}

func (c postgres) do(query string) (string, error) {
	c.Frontend.Send(&pgproto3.Query{String: query})
	var result strings.Builder
	err := c.settle("", &result)
	return result.String(), err
}

// settle reads until the server is ready for the next query.
func (c postgres) settle(password string, result io.Writer) error {
	if err := c.Flush(); err != nil {
		return err
	}
	var failed error
	var s scram
	for {
		m, err := c.Receive()
		if err != nil {
			return errors.Join(failed, err)
		}
		switch m := m.(type) {
		case *pgproto3.ErrorResponse:
			failed = fmt.Errorf("%s: %s", m.Code, m.Message)
			if !strings.HasPrefix(m.Code, "57") {
				failed = refusal(failed.Error())
			}
		case *pgproto3.AuthenticationSASL:
			c.Frontend.Send(&pgproto3.SASLInitialResponse{AuthMechanism: "SCRAM-SHA-256", Data: s.begin()})
			err = c.Flush()
		case *pgproto3.AuthenticationSASLContinue:
			var proof []byte
			if proof, err = s.prove(string(m.Data), password); err == nil {
				c.Frontend.Send(&pgproto3.SASLResponse{Data: proof})
				err = c.Flush()
			}
		case *pgproto3.DataRow:
			_, err = fmt.Fprintf(result, "%s\n", m.Values[0])
		case *pgproto3.ReadyForQuery:
			return failed
		}
		if err != nil {
			return err
		}
	}
}

// scram implements the client side of RFC 7677 without verifying the server.
type scram struct{ first string }

func (s *scram) begin() []byte {
	s.first = "n=,r=" + rand.Text()
	return []byte("n,," + s.first)
}

func (s *scram) prove(server, password string) ([]byte, error) {
	fields := map[string]string{}
	for part := range strings.SplitSeq(server, ",") {
		name, value, _ := strings.Cut(part, "=")
		fields[name] = value
	}
	salt, err := base64.StdEncoding.DecodeString(fields["s"])
	if err != nil {
		return nil, err
	}
	rounds, err := strconv.Atoi(fields["i"])
	if err != nil {
		return nil, err
	}
	salted, err := pbkdf2.Key(sha256.New, password, salt, rounds, sha256.Size)
	if err != nil {
		return nil, err
	}
	mac := func(key []byte, text string) []byte {
		h := hmac.New(sha256.New, key)
		_, _ = io.WriteString(h, text)
		return h.Sum(nil)
	}
	client := mac(salted, "Client Key")
	stored := sha256.Sum256(client)
	last := "c=biws,r=" + fields["r"]
	for n, b := range mac(stored[:], s.first+","+server+","+last) {
		client[n] ^= b
	}
	return []byte(last + ",p=" + base64.StdEncoding.EncodeToString(client)), nil
}

func watch(address string, long time.Duration) {
	longest, tries, failed := time.Duration(0), 0, 0
	last, end := time.Now(), time.Now().Add(long)
	for time.Now().Before(end) {
		time.Sleep(10 * time.Millisecond)
		tries++
		c, err := dialRedis(address)
		if err == nil {
			err = c.SetDeadline(time.Now().Add(5 * time.Second))
			_, failure := c.do("PING\r\n")
			err = errors.Join(err, failure, c.Close())
		}
		if err != nil {
			failed++
			continue
		}
		longest, last = max(longest, time.Since(last)), time.Now()
	}
	fmt.Println(longest.Nanoseconds(), tries, failed)
}

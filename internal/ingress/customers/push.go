package customers

import (
	"bufio"
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// pushTimeout is the timeout for one push. The next one continues with the files that still differ.
const pushTimeout = 10 * time.Second

// errNoModule means that nginx runs a configuration without domains.lua.
var errNoModule = errors.New("they require its Lua module; install libnginx-mod-http-lua, or check why nginx rejects the configuration")

// push posts the files whose checksums differ from nginx's. It uses a single connection, whose
// peer first proves that it has the secret: any user can listen on the address while nginx is down.
func (s *store) push(ctx context.Context, address, secret string) error {
	ctx, cancel := context.WithTimeout(ctx, pushTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()

	nonce := rand.Text()
	mac := hmac.New(sha1.New, []byte(secret)) // nginx offers no other HMAC
	mac.Write([]byte(nonce))
	proof, err := ask(conn, http.MethodGet, "prove="+nonce, "", nil)
	if err != nil {
		return err
	}
	if !hmac.Equal([]byte(proof), []byte(base64.StdEncoding.EncodeToString(mac.Sum(nil)))) {
		return fmt.Errorf("the server at %s lacks the secret in %s; reload nginx", address, s.dir)
	}
	sums, err := ask(conn, http.MethodGet, "", secret, nil)
	if err != nil {
		return err
	}
	for n, sum := range strings.Fields(sums) {
		if n >= fileCount || sum == strconv.FormatUint(uint64(s.sums[n]), 10) {
			continue
		}
		known := s.sums[n]
		text, _, failed := s.read(n)
		// If another program has changed the file, update repairs it first.
		if failed == nil && s.sums[n] == known {
			_, failed = ask(conn, http.MethodPost, "file="+strconv.Itoa(n), secret, text)
		}
		if err == nil {
			err = failed
		}
	}
	return err
}

// ask sends a request to the status server and returns the response's body.
func ask(conn net.Conn, method, query, secret string, body []byte) (string, error) {
	req, err := http.NewRequest(method, "http://nginx/domains?"+query, bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header.Set("Authorization", secret)
	if err := req.Write(conn); err != nil {
		return "", err
	}
	resp, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, 64<<10)), req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	switch {
	case resp.StatusCode == http.StatusNotFound:
		return "", errNoModule
	case resp.StatusCode != http.StatusOK:
		return "", fmt.Errorf("status %d: %.200q", resp.StatusCode, text)
	}
	return string(text), err
}

package nginx

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

// askGeneration queries the status server at address for the generation it
// serves.
func askGeneration(ctx context.Context, address string) (uint64, error) {
	n, err := askNumber(ctx, address, "GET /generation", 64)
	if err != nil {
		return 0, fmt.Errorf("querying nginx at %s for its generation: %w", address, err)
	}
	return n, nil
}

// askInstances implements Process.Instances.
func askInstances(ctx context.Context, address string, reread bool) (uint32, error) {
	request := "GET /instances"
	if reread {
		request = "POST /instances"
	}
	n, err := askNumber(ctx, address, request, 32)
	if err != nil {
		return 0, fmt.Errorf("querying nginx at %s for its instances: %w", address, err)
	}
	return uint32(n), nil
}

// askVersion implements Process.Version.
func askVersion(ctx context.Context, address string) (string, error) {
	text, err := ask(ctx, address, "GET /version")
	if err != nil {
		return "", fmt.Errorf("querying nginx at %s for its version: %w", address, err)
	}
	return text, nil
}

// Activity queries the status server at address for the sites that may sleep, by service.
func Activity(ctx context.Context, address string) (sites map[string]lbconfig.SiteActivity, err error) {
	text, err := askUpTo(ctx, address, "GET /activity", 1<<20)
	if err == nil {
		err = json.Unmarshal([]byte(text), &sites)
	}
	if err != nil {
		return nil, fmt.Errorf("querying nginx at %s for the activity of its sites: %w", address, err)
	}
	return sites, nil
}

// Conditions queries the status server at address for the sites whose responses it judges, by service.
func Conditions(ctx context.Context, address string) (sites map[string]lbconfig.SiteCondition, err error) {
	text, err := askUpTo(ctx, address, "GET /conditions", 1<<20)
	if err == nil {
		err = json.Unmarshal([]byte(text), &sites)
	}
	if err != nil {
		return nil, fmt.Errorf("querying nginx at %s for the condition of its sites: %w", address, err)
	}
	return sites, nil
}

// Hear gives the status server at address the evidence that another host's nginx has posted to lbconfig.StrikesPath.
func Hear(ctx context.Context, address, strikes string) error {
	if _, err := exchange(ctx, address, "POST /strikes", strikes, 1<<10); err != nil {
		return fmt.Errorf("passing evidence on instances to nginx at %s: %w", address, err)
	}
	return nil
}

// askNumber sends a request whose response is a number.
func askNumber(ctx context.Context, address, request string, bits int) (uint64, error) {
	text, err := ask(ctx, address, request)
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseUint(text, 10, bits)
	if err != nil {
		return 0, fmt.Errorf("response %q is not a %d-bit number", text, bits)
	}
	return n, nil
}

// ask sends a request and returns the one-line response. Each call uses a new
// connection, because a connection stays with the worker, and thus the
// generation, that accepted it.
func ask(ctx context.Context, address, request string) (string, error) {
	return askUpTo(ctx, address, request, 1<<10)
}

// askUpTo is ask for a response of up to limit bytes.
func askUpTo(ctx context.Context, address, request string, limit int64) (string, error) {
	return exchange(ctx, address, request, "", limit)
}

// exchange is askUpTo for a request that may have content.
func exchange(ctx context.Context, address, request, content string, limit int64) (string, error) {
	request += " HTTP/1.0\r\n"
	if content != "" {
		request += fmt.Sprintf("Content-Length: %d\r\n", len(content))
	}
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if _, err := io.WriteString(conn, request+"\r\n"+content); err != nil {
		return "", err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, limit))
	if err != nil {
		return "", err
	}
	text := strings.TrimSpace(string(body))
	if resp.StatusCode != http.StatusOK {
		return "", &statusError{resp.StatusCode, text}
	}
	return text, nil
}

// statusError is a response of the status server other than 200.
type statusError struct {
	code int
	text string
}

func (e *statusError) Error() string {
	return fmt.Sprintf("status %d %s: %.1024q; check that nginx is listening there", e.code, http.StatusText(e.code), e.text)
}

package peer

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/overload"
	"github.com/supervisord/supervisord/internal/state"
)

// Client calls other daemons by address. It is safe for concurrent use. An
// error is a NotLeaderError, a RemoteError or a transport error. After a
// transport error, the call may or may not have taken effect.
//
// Any call can be made with its Call method. The client's own methods are for the components that
// accept a small interface, so that their tests need no server.
type Client struct {
	http *http.Client
	// link and self are set instead of http by NewLinkedClient.
	link Link
	self string
}

// NewClient returns a Client that uses c. Connections that c dials for
// "http://ADDRESS" must be authenticated as belonging to the cluster.
func NewClient(c *http.Client) *Client { return &Client{http: c} }

// Ping checks that the daemon at address responds.
func (c *Client) Ping(ctx context.Context, address string) error {
	if c.link != nil {
		return c.link(ctx, address, func(*Server) error { return nil })
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+pathPing, nil)
	if err != nil {
		return fmt.Errorf("ping %s: %w", address, err)
	}
	response, err := c.http.Do(r)
	if err != nil {
		return fmt.Errorf("ping %s: %w", address, err)
	}
	return response.Body.Close()
}

// Propose makes the call of the same name.
func (c *Client) Propose(ctx context.Context, address string, proposal []byte) (exchange.Receipt, error) {
	return Propose.Call(ctx, c, address, proposal)
}

// Standing makes the call of the same name.
func (c *Client) Standing(ctx context.Context, address string) (exchange.Standing, error) {
	return Standing.Call(ctx, c, address, None{})
}

// Enter makes the call of the same name.
func (c *Client) Enter(ctx context.Context, address string, e exchange.Entry) error {
	_, err := enter.Call(ctx, c, address, e)
	return err
}

// Newer makes the call of the same name.
func (c *Client) Newer(ctx context.Context, address string, q StateQuery) (bool, error) {
	return Newer.Call(ctx, c, address, q)
}

// State makes the call of the same name.
func (c *Client) State(ctx context.Context, address string, to io.Writer) error {
	return State.Call(ctx, c, address, None{}, to, io.Discard)
}

// Checksums makes the call of the same name.
func (c *Client) Checksums(ctx context.Context, address string, q ChecksumQuery) (state.Checksums, error) {
	return Checksums.Call(ctx, c, address, q)
}

// Round makes the call of the same name.
func (c *Client) Round(ctx context.Context, address string) (exchange.Round, error) {
	return round.Call(ctx, c, address, None{})
}

// Recall makes the call of the same name.
func (c *Client) Recall(ctx context.Context, address string, span time.Duration) (exchange.Memory, error) {
	return Recall.Call(ctx, c, address, RecallQuery{span})
}

// Frames makes the call of the same name.
func (c *Client) Frames(ctx context.Context, address string, newest map[string]time.Time) (exchange.Memory, error) {
	return Frames.Call(ctx, c, address, FramesQuery{newest})
}

// Points makes the call of the same name.
func (c *Client) Points(ctx context.Context, address string, q exchange.PointsQuery) ([]exchange.Point, error) {
	return Points.Call(ctx, c, address, q)
}

// Recorded makes the call of the same name.
func (c *Client) Recorded(ctx context.Context, address string, q exchange.RecordedQuery) (exchange.Recorded, error) {
	return Recorded.Call(ctx, c, address, q)
}

// Decided makes the call of the same name.
func (c *Client) Decided(ctx context.Context, address string, q exchange.DecidedQuery) (*exchange.Decided, error) {
	return Decided.Call(ctx, c, address, q)
}

// Replay makes the call of the same name.
func (c *Client) Replay(ctx context.Context, address string, q exchange.DecidedQuery) (exchange.Replayed, error) {
	return Replay.Call(ctx, c, address, q)
}

// Fetch makes the call of the same name.
func (c *Client) Fetch(ctx context.Context, address, image string) error {
	_, err := Fetch.Call(ctx, c, address, ImageQuery{image})
	return err
}

// Pulls makes the call of the same name.
func (c *Client) Pulls(ctx context.Context, address string) ([]exchange.ImagePull, error) {
	return Pulls.Call(ctx, c, address, None{})
}

// Image makes the call of the same name.
func (c *Client) Image(ctx context.Context, address, image string, to io.Writer) error {
	return Image.Call(ctx, c, address, ImageQuery{image}, to, io.Discard)
}

// Candidates makes the call of the same name.
func (c *Client) Candidates(ctx context.Context, address string, named map[string]string) ([]state.Candidate, error) {
	return Candidates.Call(ctx, c, address, CandidatesQuery{named})
}

// Logs makes the call of the same name.
func (c *Client) Logs(ctx context.Context, address string, q exchange.LogQuery, stdout, stderr io.Writer) error {
	return Logs.Call(ctx, c, address, q, stdout, stderr)
}

// Tasks makes the call of the same name.
func (c *Client) Tasks(ctx context.Context, address string) ([]exchange.TaskProgress, error) {
	return Tasks.Call(ctx, c, address, None{})
}

// Data makes the call of the same name.
func (c *Client) Data(ctx context.Context, address string, o exchange.DataOrder, to io.Writer) error {
	return Data.Call(ctx, c, address, o, to, io.Discard)
}

// BackupFile makes the call of the same name.
func (c *Client) BackupFile(ctx context.Context, address string, o exchange.BackupFileOrder, to io.Writer) error {
	return BackupFile.Call(ctx, c, address, o, to, io.Discard)
}

// RehearseMigrations makes the call Migrations.
func (c *Client) RehearseMigrations(ctx context.Context, address string, order json.RawMessage, to io.Writer) error {
	return Migrations.Call(ctx, c, address, order, to, io.Discard)
}

// Key makes the call of the same name.
func (c *Client) Key(ctx context.Context, address, id string) ([]byte, error) {
	return Key.Call(ctx, c, address, KeyQuery{id})
}

// Rehearse makes the call of the same name.
func (c *Client) Rehearse(ctx context.Context, address string, names []string) (exchange.Rehearsal, error) {
	return Rehearse.Call(ctx, c, address, RehearseOrder{names})
}

// Purge makes the call of the same name.
func (c *Client) Purge(ctx context.Context, address string, o exchange.PurgeOrder) (int, error) {
	return Purge.Call(ctx, c, address, o)
}

// Limits makes the call of the same name.
func (c *Client) Limits(ctx context.Context, address string, q LimitsQuery) (overload.Limits, error) {
	return Limits.Call(ctx, c, address, q)
}

// Strikes makes the call of the same name.
func (c *Client) Strikes(ctx context.Context, address, strikes string) error {
	_, err := Strikes.Call(ctx, c, address, strikes)
	return err
}

// Owners makes the call of the same name.
func (c *Client) Owners(ctx context.Context, address string, conns [][2]netip.AddrPort) ([]string, error) {
	return Owners.Call(ctx, c, address, conns)
}

// LongRequests makes the call of the same name.
func (c *Client) LongRequests(ctx context.Context, address string) (map[string]int, error) {
	return LongRequests.Call(ctx, c, address, None{})
}

//go:build hosts

package hosts_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// ledger records the writes to one service, and judges whether a set of IDs is what the service
// held at some time. The hosts share this machine's clock.
type ledger struct {
	service, site string
	every         time.Duration
	// process identifies the service's process after the last step.
	process string

	mu sync.Mutex
	// writes is indexed by ID.
	writes  []ledgerWrite
	rewinds []rewind
}

type ledgerWrite struct {
	host        string
	sent, ended time.Time
	// failure is nil if the write was acknowledged. Otherwise it may or may not have taken effect.
	failure error
}

func (w ledgerWrite) acknowledged() bool { return !w.ended.IsZero() && w.failure == nil }

// rewind is a replacement of the data at some time between start and end.
type rewind struct {
	start, end time.Time
	// kept has the writes before end that the new data contains.
	kept map[int]bool
}

func (l *ledger) request(ctx context.Context, method, address, path string, timeout time.Duration) (string, error) {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+address+"/"+l.service+path, nil)
	if err != nil {
		return "", err
	}
	r.Host, r.Close = l.site, true
	response, err := (&http.Client{Timeout: timeout}).Do(r)
	var text []byte
	if err == nil {
		text, err = io.ReadAll(response.Body)
		if err = errors.Join(err, response.Body.Close()); err == nil && response.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %.200s", response.Status, strings.Join(strings.Fields(string(text)), " "))
		}
	}
	return string(text), err
}

// write sends writes through one host until ctx is canceled.
func (l *ledger) write(ctx context.Context, host, address string) {
	for ; ctx.Err() == nil; time.Sleep(l.every) {
		l.mu.Lock()
		id := len(l.writes)
		l.writes = append(l.writes, ledgerWrite{host: host, sent: time.Now()})
		l.mu.Unlock()
		_, err := l.request(ctx, http.MethodPost, address, "/"+strconv.Itoa(id), 15*time.Second)
		l.mu.Lock()
		l.writes[id].ended, l.writes[id].failure = time.Now(), err
		l.mu.Unlock()
	}
}

// since returns the writes that were sent at or after a time.
func (l *ledger) since(start time.Time) []ledgerWrite {
	l.mu.Lock()
	defer l.mu.Unlock()
	n, _ := slices.BinarySearchFunc(l.writes, start, func(w ledgerWrite, t time.Time) int { return w.sent.Compare(t) })
	return slices.Clone(l.writes[n:])
}

func (l *ledger) rewound(start, end time.Time, kept map[int]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rewinds = append(l.rewinds, rewind{start, end, kept})
}

// judge returns an error unless found is what the service held at some time between from and to.
// If until is set, only the writes that had ended by then are judged.
func (l *ledger) judge(found map[int]bool, from, to, until time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var last rewind
	for _, r := range l.rewinds {
		if r.end.Before(from) {
			last = r
		} else if r.start.Before(to) {
			// The data is from either side of this rewind.
			if until.IsZero() || r.start.Before(until) {
				until = r.start
			}
			if l.compare(found, r, from, to, until) == nil {
				return nil
			}
		}
	}
	return l.compare(found, last, from, to, until)
}

func (l *ledger) compare(found map[int]bool, last rewind, from, to, until time.Time) error {
	var missing, extra []string
	for id, w := range l.writes {
		describe := func() string { return fmt.Sprintf("%d (sent %s through %s)", id, clockTime(w.sent), w.host) }
		givenUp := w.acknowledged() && w.sent.Before(last.end) && !last.kept[id]
		switch {
		case !until.IsZero() && (w.ended.IsZero() || w.ended.After(until)):
		case found[id] && (givenUp || w.sent.After(to)):
			extra = append(extra, describe())
		case !found[id] && !givenUp && w.acknowledged() && !w.ended.After(from):
			missing = append(missing, describe())
		}
	}
	if len(missing)+len(extra) == 0 {
		return nil
	}
	return fmt.Errorf("%s as of %s lacks %s, and must not have %s", l.service, clockTime(from), abridge(missing), abridge(extra))
}

func abridge(writes []string) string {
	if len(writes) < 2 {
		return fmt.Sprintf("%d writes %v", len(writes), writes)
	}
	return fmt.Sprintf("%d writes from %s to %s", len(writes), writes[0], writes[len(writes)-1])
}

func clockTime(t time.Time) string { return t.UTC().Format("15:04:05.000") }

func parseIDs(text string) (map[int]bool, error) {
	found := map[int]bool{}
	for word := range strings.FieldsSeq(text) {
		id, err := strconv.Atoi(word)
		if err != nil {
			return nil, fmt.Errorf("read the IDs: %w", err)
		}
		found[id] = true
	}
	return found, nil
}

func TestLedger(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	l := &ledger{}
	for n := range 6 {
		l.writes = append(l.writes, ledgerWrite{sent: at(10 * n), ended: at(10*n + 2)})
	}
	l.writes[1].failure = context.DeadlineExceeded
	l.rewound(at(35), at(45), map[int]bool{0: true})
	for _, c := range []struct {
		second int
		ids    string
		ok     bool
	}{
		{25, "0 1 2", true}, {25, "0 2", true}, {25, "0 1", false}, {25, "0 2 3", false},
		{21, "0", true}, {21, "0 2", true},
		{43, "0 2 3 4", true}, {43, "0", true}, {43, "0 2", false},
		{60, "0 5", true}, {60, "0", false}, {60, "0 2 5", false}, {60, "5", false},
	} {
		found, err := parseIDs(c.ids)
		if err == nil {
			err = l.judge(found, at(c.second), at(c.second), time.Time{})
		}
		if (err == nil) != c.ok {
			t.Errorf("%q at second %d: %v, want accepted: %v", c.ids, c.second, err, c.ok)
		}
	}
}

package notify

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/state"
)

var update = flag.Bool("update", false, "write the golden file")

// TestNotificationPayloads compares the payload for each receiver type with a golden
// file.
func TestNotificationPayloads(t *testing.T) {
	raised := state.Alert{
		Key: "service_down", Subject: "service web", Severity: state.SeverityError, Since: epoch.Add(-time.Minute), Raised: epoch,
		Summary: "web is down: <!channel> @everyone said \"näh\"\x1b[31m", Hint: "supervisord logs web",
	}
	solved := raised
	solved.Key, solved.Summary = "host_disk", "a uses 95% of its disk"
	m := newMessage(state.Cluster{ID: "c1", Spec: state.Spec{Project: "acme"}}, "a", "ops", epoch, []state.Event{
		{Seq: 7, At: epoch, Kind: state.EventProblemRaised, Severity: state.SeverityError, Alert: &raised},
		{Seq: 9, At: epoch, Kind: state.EventProblemCleared, Severity: state.SeverityInfo, Alert: &solved, Duration: time.Hour},
		{Seq: 10, At: epoch, Kind: state.EventReleaseHealthy, Revision: 4, Duration: 3 * time.Second},
	})
	m.ui = "https://ops.example.com/svd"
	var got bytes.Buffer
	for _, kind := range []state.ReceiverType{
		state.ReceiverAlertmanager, state.ReceiverWebhook, state.ReceiverSlack, state.ReceiverDiscord, state.ReceiverNtfy, state.ReceiverPagerDuty,
	} {
		all, err := posts(state.Receiver{Type: kind, URL: "https://example.com/x"}, secrets{key: "whsec_c2VjcmV0"}, m)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range all {
			fmt.Fprintf(&got, "== %s: %s\n", kind, p.url)
			for _, name := range slices.Sorted(maps.Keys(p.header)) {
				fmt.Fprintf(&got, "%s: %s\n", name, p.header[name])
			}
			fmt.Fprintf(&got, "%s\n", p.body)
		}
	}
	mail, err := formatEmail(state.Receiver{From: "svd@example.com", To: []string{"a@example.com", "b@example.com"}}, m)
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprintf(&got, "== email\n%s", strings.ReplaceAll(string(mail), "\r\n", "\n"))
	const golden = "testdata/messages.txt"
	if *update {
		if err := os.WriteFile(golden, got.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got.String()); diff != "" {
		t.Errorf("messages (-want +got):\n%s", diff)
	}
}

func TestLongNotificationIsTruncated(t *testing.T) {
	var events []state.Event
	for seq := range 100 {
		events = append(events, state.Event{Seq: uint64(seq), At: epoch, Kind: state.EventReleaseFailed, Reason: strings.Repeat("ü", 100)})
	}
	text := newMessage(state.Cluster{ID: "c1"}, "a", "ops", epoch, events).text(2000)
	if len(text) > 2000 || !strings.Contains(text, "more: supervisord events") || strings.ContainsRune(text, '�') {
		t.Errorf("%d bytes: %s", len(text), text)
	}
	if got := clean("üüü", 5); got != "ü…" {
		t.Errorf("cut to %q", got)
	}
}

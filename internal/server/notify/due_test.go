package notify

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

var epoch = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

// cluster is a state with a clock.
type cluster struct {
	t *testing.T
	state.Cluster
	now time.Time
}

// notifying returns a cluster with r as its receiver "ops".
func notifying(t *testing.T, r state.Receiver) *cluster {
	t.Helper()
	c := &cluster{t: t, Cluster: state.New(), now: epoch}
	c.commit(state.CreateCluster{ID: "c1"}, state.SetSpec{By: "test", Spec: state.Spec{
		Hash: "1", Project: "acme", Notify: state.Notify{Receivers: map[string]state.Receiver{"ops": r}},
	}})
	c.commit(state.FinishDelivery{Receiver: "ops", Host: "a", Upto: c.LastEvent})
	return c
}

func (c *cluster) commit(cmds ...state.Command) {
	c.t.Helper()
	var errs []error
	c.Cluster, errs = state.Apply(c.Cluster, c.Index+1, state.Proposal{At: c.now, Commands: cmds})
	for _, err := range errs {
		if err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *cluster) raise(key string, severity state.Severity) {
	c.t.Helper()
	c.commit(state.RaiseAlert{Alert: state.Alert{Key: key, Subject: "service web", Severity: severity, Since: c.now, Summary: key}})
}

func (c *cluster) clear(key string) {
	c.t.Helper()
	c.commit(state.ClearAlert{Key: key, Subject: "service web"})
}

// told advances the clock, marks the due events as sent and returns them.
func (c *cluster) told(after time.Duration) (told []string) {
	c.t.Helper()
	c.now = c.now.Add(after)
	b, _ := due(c.Cluster, "ops", c.now)
	for _, e := range b.events {
		name := string(e.Kind)
		if e.Alert != nil {
			name += " " + e.Alert.Key
		}
		told = append(told, name)
	}
	if len(told) > 0 || b.ahead {
		c.commit(state.ClaimDelivery{Receiver: "ops", Host: "a"}, state.FinishDelivery{Receiver: "ops", Host: "a", Upto: b.upto, Sent: b.sent()})
	}
	return told
}

func (c *cluster) wants(after time.Duration, want ...string) {
	c.t.Helper()
	if got := c.told(after); !slices.Equal(got, want) {
		c.t.Errorf("at %s told %q, want %q", c.now.Format("15:04:05"), got, want)
	}
}

func TestNotificationsAreBatchedAndSentOnce(t *testing.T) {
	c := notifying(t, state.Receiver{Type: state.ReceiverWebhook})
	c.raise("down", state.SeverityError)
	c.wants(time.Second)
	c.raise("slow", state.SeverityWarning)
	c.commit(state.Note{Event: state.Event{Kind: state.EventInstanceReady}}, state.Note{Event: state.Event{Kind: state.EventScaledOut}})
	c.wants(time.Second, "problem_raised down", "problem_raised slow")
	c.wants(time.Minute)
	c.clear("down")
	c.commit(state.Note{Event: state.Event{Kind: state.EventReleaseHealthy}})
	c.wants(groupWait, "problem_cleared down", "release_healthy")
	c.wants(time.Minute)
}

func TestReceiverEventFilters(t *testing.T) {
	for _, tc := range []struct {
		name string
		r    state.Receiver
		want []string
	}{
		{"by default", state.Receiver{Type: state.ReceiverSlack}, []string{"problem_raised slow", "rolled_back"}},
		{"a topic", state.Receiver{Type: state.ReceiverSlack, Events: []state.Topic{state.TopicScaling, state.TopicBackups}}, []string{"scaled_out", "backup_failed"}},
		{"what matters", state.Receiver{Type: state.ReceiverSlack, Events: []state.Topic{state.TopicProblems, state.TopicBackups}, Severity: state.SeverityError}, []string{"backup_failed"}},
		{"problems alone", state.Receiver{Type: state.ReceiverPagerDuty}, []string{"problem_raised slow"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := notifying(t, tc.r)
			c.raise("slow", state.SeverityWarning)
			for _, k := range []state.EventKind{state.EventRolledBack, state.EventScaledOut, state.EventBackupFailed, state.EventInstanceFailed} {
				c.commit(state.Note{Event: state.Event{Kind: k}})
			}
			c.wants(time.Minute, tc.want...)
		})
	}
}

func TestQuietHoursKeepAllButErrorsUntilTheyAreOver(t *testing.T) {
	// Noon UTC is 13:00 in Berlin.
	c := notifying(t, state.Receiver{Type: state.ReceiverSlack, Quiet: &state.QuietHours{From: 13 * 60, To: 30, Timezone: "Europe/Berlin"}})
	c.raise("brief", state.SeverityWarning)
	c.raise("slow", state.SeverityWarning)
	c.raise("down", state.SeverityError)
	c.commit(state.Note{Event: state.Event{Kind: state.EventReleaseHealthy}})
	c.wants(time.Minute, "problem_raised down")
	c.clear("brief")
	c.clear("down")
	c.wants(time.Minute, "problem_cleared down")
	c.wants(11*time.Hour + 27*time.Minute) // 23:29 UTC
	c.wants(time.Minute, "problem_raised slow", "release_healthy")
	c.clear("slow")
	c.wants(time.Minute, "problem_cleared slow")
}

func TestASilenceKeepsWhatLastsUntilItsEnd(t *testing.T) {
	c := notifying(t, state.Receiver{Type: state.ReceiverSlack})
	c.commit(state.SilenceAlerts{Subject: "service web", For: time.Hour, By: "ann"})
	c.raise("brief", state.SeverityError)
	c.raise("down", state.SeverityError)
	c.wants(time.Minute)
	c.clear("brief")
	c.wants(time.Minute)
	c.wants(time.Hour, "problem_raised down")
	c.commit(state.SilenceAlerts{Subject: "down", For: time.Hour, By: "ann"})
	c.clear("down")
	c.wants(time.Minute, "problem_cleared down")
}

// The outage of another service is news even during maintenance.
func TestSilencingAServiceCoversItsDatabaseButNoOtherService(t *testing.T) {
	c := notifying(t, state.Receiver{Type: state.ReceiverSlack})
	c.commit(state.SilenceAlerts{Subject: "service db", For: time.Hour, By: "ann"})
	for _, a := range [][2]string{{"own", "database db-1"}, {"similar", "database db-logs-1"}, {"dependent", "service web"}} {
		c.commit(state.RaiseAlert{Alert: state.Alert{Key: a[0], Subject: a[1], Severity: state.SeverityError, Since: c.now, Summary: a[0]}})
	}
	c.wants(time.Minute, "problem_raised similar", "problem_raised dependent")
}

// TestOpenAlertIsSentAfterItsEventIsDropped keeps a receiver unreachable for
// more events than the state retains.
func TestOpenAlertIsSentAfterItsEventIsDropped(t *testing.T) {
	c := notifying(t, state.Receiver{Type: state.ReceiverSlack})
	c.raise("down", state.SeverityError)
	for range state.MaxEvents {
		c.commit(state.Note{Event: state.Event{Kind: state.EventInstanceReady}})
	}
	c.wants(time.Minute, "problem_raised down")
	c.wants(time.Minute)
}

func TestDeliveryPositionSkipsFilteredEvents(t *testing.T) {
	c := notifying(t, state.Receiver{Type: state.ReceiverSlack})
	for range maxLag {
		c.commit(state.Note{Event: state.Event{Kind: state.EventInstanceReady}})
	}
	c.wants(time.Second)
	if d, _ := c.Deliveries.Get("ops"); d.Upto != c.LastEvent {
		t.Errorf("the mark is at %d, the newest event is %d", d.Upto, c.LastEvent)
	}
}

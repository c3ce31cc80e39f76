package state

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Alert is a problem that has lasted long enough to be notified. It exists from
// when it is raised until it is cleared.
type Alert struct {
	// Key is the kind of problem and Subject is the affected object, such as
	// "service web". Together they identify the alert.
	Key      string   `json:"key"`
	Subject  string   `json:"subject"`
	Severity Severity `json:"severity"`
	// Since is when the problem started, and Raised is when the alert was
	// raised.
	Since  time.Time `json:"since"`
	Raised time.Time `json:"raised,omitzero"`
	// Summary describes the problem, and Hint suggests a remedy.
	Summary string `json:"summary"`
	Hint    string `json:"hint,omitempty"`
	// Event is the sequence number of the event that raised the alert.
	Event uint64 `json:"event,omitempty"`
	// Cause is the ID of the problem that explains this one.
	Cause string `json:"cause,omitempty"`
	// FirstStart is set if a service is down only because its first instances are still starting.
	FirstStart bool `json:"first_start,omitempty"`
	// Project is the side project that the problem belongs to, if any.
	Project string `json:"project,omitempty"`
	// Muted is set if Project is a preview, whose alerts are sent to no receiver.
	Muted bool `json:"muted,omitempty"`
}

// ID returns the alert's unique key among the raised alerts.
func (a Alert) ID() string { return a.Key + " " + a.Subject }

// Silence suppresses notifications for a subject.
type Silence struct {
	// Subject is a subject such as "service web", or a problem key.
	Subject string    `json:"subject"`
	From    time.Time `json:"from"`
	Until   time.Time `json:"until"`
	// By is who requested the silence.
	By string `json:"by"`
}

// Covers reports whether the silence was active at the given time.
func (s Silence) Covers(at time.Time) bool { return !at.Before(s.From) && at.Before(s.Until) }

// Delivery tracks the events delivered to a notification receiver.
type Delivery struct {
	Receiver string `json:"receiver"`
	// Upto is the sequence number up to which no event remains to be sent. Sent
	// lists the later events that have been sent.
	Upto uint64   `json:"upto"`
	Sent []uint64 `json:"sent,omitempty"`
	// Claim is the host that is currently sending, and ClaimedAt is since when.
	// A host that becomes the leader meanwhile waits for the result.
	Claim     string    `json:"claim,omitempty"`
	ClaimedAt time.Time `json:"claimed_at,omitzero"`
}

// Has reports whether an event no longer needs to be sent.
func (d Delivery) Has(event uint64) bool { return event <= d.Upto || slices.Contains(d.Sent, event) }

// ClaimTimeout is the time that a host has to send a message and record the
// result.
const ClaimTimeout = 20 * time.Second

// ClaimedBy returns the host that holds the claim on the receiver at the given
// time, or "" if there is none.
func (d Delivery) ClaimedBy(now time.Time) string {
	if now.Sub(d.ClaimedAt) >= ClaimTimeout {
		return ""
	}
	return d.Claim
}

// AlertRule is an entry of x-supervisor.alerts. Zero fields use their defaults.
type AlertRule struct {
	// Off disables the alert.
	Off bool `json:"off,omitempty"`
	// For is how long the problem must last.
	For *time.Duration `json:"for,omitempty"`
	// Above is the threshold: a ratio from 0 to 1, or seconds.
	Above float64 `json:"above,omitempty"`
}

// Notify is the x-supervisor.notify key.
type Notify struct {
	// HeartbeatFile, if set, is a file with a URL that is called every
	// HeartbeatEvery while the cluster works.
	HeartbeatFile  string              `json:"heartbeat_file,omitempty"`
	HeartbeatEvery time.Duration       `json:"heartbeat_every,omitempty"`
	Receivers      map[string]Receiver `json:"receivers,omitempty"`
	// UIURL is the base URL of the web UI, for links.
	UIURL string `json:"ui_url,omitempty"`
}

// Receiver is a destination for notifications. Its secrets are in files on the
// hosts and never enter the state.
type Receiver struct {
	Type ReceiverType `json:"type"`
	// URL is the destination. URLFile is a file with the URL, used if the URL
	// is itself a secret.
	URL     string `json:"url,omitempty"`
	URLFile string `json:"url_file,omitempty"`
	// TokenFile holds the receiver's bearer token. SecretFile holds the webhook
	// signing key, the PagerDuty integration key or the mail server password.
	TokenFile  string `json:"token_file,omitempty"`
	SecretFile string `json:"secret_file,omitempty"`
	// Server is the mail server's "host:port". Security is the encryption mode:
	// "starttls", "tls" or "none".
	Server   string   `json:"server,omitempty"`
	Security string   `json:"security,omitempty"`
	User     string   `json:"user,omitempty"`
	From     string   `json:"from,omitempty"`
	To       []string `json:"to,omitempty"`
	// Events lists the subscribed topics, and Severity is the minimum severity.
	Events   []Topic  `json:"events,omitempty"`
	Severity Severity `json:"severity,omitempty"`
	// Quiet is the daily period during which only errors are sent immediately.
	// Other events are sent afterward.
	Quiet *QuietHours `json:"quiet,omitempty"`
}

// ReceiverType is the protocol of a receiver.
type ReceiverType string

// Receiver types.
const (
	ReceiverAlertmanager ReceiverType = "alertmanager"
	ReceiverWebhook      ReceiverType = "webhook"
	ReceiverSlack        ReceiverType = "slack"
	ReceiverDiscord      ReceiverType = "discord"
	ReceiverNtfy         ReceiverType = "ntfy"
	ReceiverEmail        ReceiverType = "email"
	ReceiverPagerDuty    ReceiverType = "pagerduty"
)

// OnlyProblems reports whether a receiver type supports only problems, which
// are later resolved, and no other events.
func (t ReceiverType) OnlyProblems() bool {
	return t == ReceiverAlertmanager || t == ReceiverPagerDuty
}

// Topic is a group of events that receivers can subscribe to.
type Topic string

// The topics.
const (
	TopicProblems Topic = "problems"
	TopicDeploys  Topic = "deploys"
	TopicScaling  Topic = "scaling"
	TopicBackups  Topic = "backups"
)

// QuietHours is a daily period in minutes since midnight. If From is after To,
// the period spans midnight.
type QuietHours struct {
	From     int    `json:"from"`
	To       int    `json:"to"`
	Timezone string `json:"timezone,omitempty"`
}

// RaiseAlert raises an alert for a problem that has lasted long enough. It is
// rejected if the alert is already raised.
type RaiseAlert struct {
	Alert Alert `json:"alert"`
}

// ClearAlert clears the alert for a resolved problem.
type ClearAlert struct {
	Key     string `json:"key"`
	Subject string `json:"subject"`
	// Ended is when the problem was last observed.
	Ended time.Time `json:"ended,omitzero"`
}

// SilenceAlerts suppresses notifications for a subject for a duration. A
// duration of 0 ends the silence.
type SilenceAlerts struct {
	Subject string        `json:"subject"`
	For     time.Duration `json:"for"`
	By      string        `json:"by"`
}

// ClaimDelivery records that a host is about to send a message to a receiver.
// It is rejected while another host holds the claim.
type ClaimDelivery struct {
	Receiver string `json:"receiver"`
	Host     string `json:"host"`
}

// FinishDelivery records the result of a delivery. Sent lists the events
// delivered, and is empty on failure. Upto is as in Delivery.
type FinishDelivery struct {
	Receiver string   `json:"receiver"`
	Host     string   `json:"host"`
	Upto     uint64   `json:"upto"`
	Sent     []uint64 `json:"sent,omitempty"`
}

func (cmd RaiseAlert) apply(ch *change) error {
	a := cmd.Alert
	if a.Key == "" || a.Subject == "" {
		return refuse("an alert needs a key and a subject")
	}
	if _, raised := ch.Alerts.Get(a.ID()); raised {
		return refuse("%s of %s is already raised", a.Key, a.Subject)
	}
	a.Raised = ch.now
	a.Event = ch.LastEvent + 1
	ch.Alerts, ch.Onsets = ch.Alerts.Put(a.ID(), a), ch.Onsets.Delete(a.ID())
	ch.event(Event{Kind: EventProblemRaised, Severity: a.Severity, Object: a.Subject, Project: a.Project, Alert: &a})
	return nil
}

func (cmd ClearAlert) apply(ch *change) error {
	id := Alert{Key: cmd.Key, Subject: cmd.Subject}.ID()
	a, raised := ch.Alerts.Get(id)
	if !raised {
		return refuse("%s of %s is not raised", cmd.Key, cmd.Subject)
	}
	ch.Alerts = ch.Alerts.Delete(id)
	ch.event(Event{Kind: EventProblemCleared, Severity: SeverityInfo, Object: a.Subject, Project: a.Project, Alert: &a, Duration: cmp.Or(cmd.Ended, ch.now).Sub(a.Since)})
	return nil
}

// silenceRetention is how long a silence is retained after it ends, because events
// that it covered may still be awaiting delivery.
const silenceRetention = 24 * time.Hour

func (cmd SilenceAlerts) apply(ch *change) error {
	for subject, s := range ch.Silences.All() {
		if ch.now.Sub(s.Until) > silenceRetention {
			ch.Silences = ch.Silences.Delete(subject)
		}
	}
	s, known := ch.Silences.Get(cmd.Subject)
	switch {
	case cmd.Subject == "":
		return refuse("a silence needs a subject")
	case cmd.For < 0:
		return refuse("%s is not in the future", cmd.For)
	case cmd.For == 0 && (!known || !s.Covers(ch.now)):
		return refuse("%s is not silenced", cmd.Subject)
	case cmd.For == 0:
		s.Until = ch.now
		ch.event(Event{Kind: EventSilenceEnded, Object: cmd.Subject, By: cmd.By})
	default:
		if !known || !s.Covers(ch.now) {
			s.From = ch.now
		}
		s.Subject, s.Until, s.By = cmd.Subject, ch.now.Add(cmd.For), cmd.By
		ch.event(Event{Kind: EventSilenced, Object: cmd.Subject, By: cmd.By, Duration: cmd.For})
	}
	ch.Silences = ch.Silences.Put(cmd.Subject, s)
	return nil
}

func (cmd ClaimDelivery) apply(ch *change) error {
	d, ok := ch.Deliveries.Get(cmd.Receiver)
	if !ok {
		return refuse("receiver %q not found", cmd.Receiver)
	}
	if by := d.ClaimedBy(ch.now); by != "" && by != cmd.Host {
		return refuse("%s is sending to %s", by, cmd.Receiver)
	}
	d.Claim = cmd.Host
	d.ClaimedAt = ch.now
	ch.Deliveries = ch.Deliveries.Put(d.Receiver, d)
	return nil
}

func (cmd FinishDelivery) apply(ch *change) error {
	d, ok := ch.Deliveries.Get(cmd.Receiver)
	if !ok {
		return refuse("receiver %q not found", cmd.Receiver)
	}
	if d.Claim == cmd.Host {
		d.Claim = ""
		d.ClaimedAt = time.Time{}
	}
	d.Upto = max(d.Upto, min(cmd.Upto, ch.LastEvent))
	sent := append(slices.Clone(d.Sent), cmd.Sent...)
	slices.Sort(sent)
	d.Sent = slices.DeleteFunc(slices.Compact(sent), func(event uint64) bool { return event <= d.Upto })
	ch.Deliveries = ch.Deliveries.Put(d.Receiver, d)
	return nil
}

// followReceivers maintains a Delivery for each receiver in the active spec. A
// new receiver gets only later events.
func (ch *change) followReceivers() {
	for name := range ch.Deliveries.All() {
		if _, kept := ch.Spec.Notify.Receivers[name]; !kept {
			ch.Deliveries = ch.Deliveries.Delete(name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(ch.Spec.Notify.Receivers)) {
		if _, known := ch.Deliveries.Get(name); !known {
			ch.Deliveries = ch.Deliveries.Put(name, Delivery{Receiver: name, Upto: ch.LastEvent})
		}
	}
}

// TopicOf returns the topic of an event kind, or "" for kinds that are never
// notified.
func TopicOf(k EventKind) Topic {
	switch k {
	case EventProblemRaised, EventProblemCleared:
		return TopicProblems
	case EventSpecAccepted, EventReleaseHealthy, EventReleaseFailed, EventReleasePaused, EventReleaseResumed, EventRolledBack,
		EventRollbackCanceled, EventCanaryStarted, EventCanaryPromoted, EventCanaryAborted, EventCanaryFailed, EventDomainsRemoved:
		return TopicDeploys
	case EventScaledOut, EventScaledIn, EventHeld, EventReleased:
		return TopicScaling
	case EventBackupDone, EventBackupPartial, EventBackupFailed, EventRestoreTestPassed, EventRestoreTestFailed, EventPruneFailed,
		EventBackupSkipped, EventRestoreBegun, EventRestored, EventRestoreFailed:
		return TopicBackups
	}
	return ""
}

// AtLeast reports whether s is at least as severe as least.
func (s Severity) AtLeast(least Severity) bool { return s.rank() >= least.rank() }

func (s Severity) rank() int {
	return map[Severity]int{SeverityInfo: 1, SeverityWarning: 2, SeverityError: 3}[cmp.Or(s, SeverityInfo)]
}

// Onset is the start of a problem that has not lasted long enough to be raised. It is
// replicated so that a change of leader does not restart the wait.
type Onset struct {
	// ID is the ID that the problem's alert will have.
	ID    string    `json:"id"`
	Since time.Time `json:"since"`
}

// RecordOnset stores the start of a problem. A zero Since removes the record.
type RecordOnset struct {
	ID    string    `json:"id"`
	Since time.Time `json:"since,omitzero"`
}

// UpdateAlert replaces the description of a raised alert. The alert keeps its start and
// its highest severity. If the severity rises, the alert is raised again, because more
// receivers may subscribe to it.
type UpdateAlert struct {
	Alert Alert `json:"alert"`
}

func (cmd RecordOnset) apply(ch *change) error {
	_, raised := ch.Alerts.Get(cmd.ID)
	switch {
	case cmd.ID == "":
		return refuse("an onset needs the ID of a problem")
	case cmd.Since.IsZero():
		ch.Onsets = ch.Onsets.Delete(cmd.ID)
	case raised:
		return refuse("%s is already raised", cmd.ID)
	default:
		ch.Onsets = ch.Onsets.Put(cmd.ID, Onset(cmd))
	}
	return nil
}

func (cmd UpdateAlert) apply(ch *change) error {
	now := cmd.Alert
	a, raised := ch.Alerts.Get(now.ID())
	if !raised {
		return refuse("%s of %s is not raised", now.Key, now.Subject)
	}
	a.Summary = now.Summary
	a.Hint = now.Hint
	a.Cause = now.Cause
	a.FirstStart = now.FirstStart
	if !a.Severity.AtLeast(now.Severity) {
		a.Severity = now.Severity
		a.Event = ch.LastEvent + 1
		ch.event(Event{Kind: EventProblemRaised, Severity: a.Severity, Object: a.Subject, Project: a.Project, Alert: &a})
	}
	ch.Alerts = ch.Alerts.Put(a.ID(), a)
	return nil
}

package state_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// keepAlertLog raises, silences, delivers and clears an alert.
func keepAlertLog(t *testing.T, commit func(...state.Command)) {
	t.Helper()
	commit(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 3})
	second := time.Second
	commit(state.SetSpec{By: "a deploy", Spec: state.Spec{
		Hash: "1", Services: map[string]state.Service{"web": {Name: "web", Hash: "1", Replicas: 1}},
		Alerts: map[string]state.AlertRule{"service_down": {For: &second}, "latency": {Above: 2}},
		Notify: state.Notify{HeartbeatFile: "/etc/heartbeat", HeartbeatEvery: time.Minute, Receivers: map[string]state.Receiver{
			"ops": {Type: state.ReceiverWebhook, URL: "https://example.com/hook", SecretFile: "/etc/hook", Quiet: &state.QuietHours{From: 1320, To: 420}},
		}},
	}})
	down := state.Alert{Key: "service_down", Subject: "service web", Severity: state.SeverityError, Since: epoch, Summary: "web is down", Hint: "supervisord logs web"}
	commit(state.RaiseAlert{Alert: down})
	commit(state.ClaimDelivery{Receiver: "ops", Host: "a"})
	commit(state.FinishDelivery{Receiver: "ops", Host: "a", Upto: 1, Sent: []uint64{4}})
	commit(state.SilenceAlerts{Subject: "service web", For: time.Hour, By: "anna"})
	commit(state.ClearAlert{Key: down.Key, Subject: down.Subject})
	commit(state.SilenceAlerts{Subject: "service web", By: "anna"})
	commit(state.RaiseAlert{Alert: down})
	commit(state.ClaimDelivery{Receiver: "ops", Host: "a"})
}

func alerted(t *testing.T) *log {
	t.Helper()
	l := &log{Cluster: state.New(), now: epoch}
	keepAlertLog(t, func(cmds ...state.Command) {
		t.Helper()
		if err := errors.Join(l.apply(cmds...)...); err != nil {
			t.Fatal(err)
		}
	})
	return l
}

func TestAnAlertIsRaisedOnceAndClearedOnce(t *testing.T) {
	l := alerted(t)
	a := slices.Collect(l.Alerts.Values())[0]
	if e, _ := l.Events.Get(fmt.Sprintf("%016x", a.Event)); e.Alert == nil || a.Event != e.Seq || e.Kind != state.EventProblemRaised || e.Severity != state.SeverityError {
		t.Errorf("the alert %+v names event %+v", a, e)
	}
	last := l.LastEvent
	if err := l.apply(state.RaiseAlert{Alert: a})[0]; !errors.Is(err, state.ErrRefused) || l.LastEvent != last {
		t.Errorf("raised twice: %v", err)
	}
	if err := l.apply(state.ClearAlert{Key: a.Key, Subject: a.Subject})[0]; err != nil || l.Alerts.Len() != 0 {
		t.Errorf("cleared: %v", err)
	}
	if err := l.apply(state.ClearAlert{Key: a.Key, Subject: a.Subject})[0]; !errors.Is(err, state.ErrRefused) {
		t.Errorf("cleared twice: %v", err)
	}
}

func TestOneHostAtATimeSendsToAReceiver(t *testing.T) {
	l := alerted(t)
	if err := l.apply(state.ClaimDelivery{Receiver: "ops", Host: "b"})[0]; !errors.Is(err, state.ErrRefused) {
		t.Errorf("b sends while a does: %v", err)
	}
	// A host that is lost meanwhile never reports its result.
	l.now = l.now.Add(state.ClaimTimeout)
	if err := l.apply(state.ClaimDelivery{Receiver: "ops", Host: "b"})[0]; err != nil {
		t.Error(err)
	}
	if errs := l.apply(state.FinishDelivery{Receiver: "ops", Host: "a", Upto: 6, Sent: []uint64{10, 9, 10}}); errs[0] != nil {
		t.Error(errs)
	}
	d, _ := l.Deliveries.Get("ops")
	if d.Claim != "b" || d.Upto != 6 || !slices.Equal(d.Sent, []uint64{9, 10}) || !d.Has(3) || !d.Has(9) || d.Has(7) {
		t.Errorf("delivery %+v", d)
	}
}

func TestReceiversOfASpecHaveTheirDeliveries(t *testing.T) {
	l := alerted(t)
	old, _ := l.Deliveries.Get("ops")
	change := func(names ...string) {
		t.Helper()
		all := map[string]state.Receiver{}
		for _, name := range names {
			all[name] = state.Receiver{Type: state.ReceiverWebhook, URL: "https://example.com/other"}
		}
		spec := state.Spec{Hash: strings.Join(names, " "), Notify: state.Notify{Receivers: all}}
		if err := l.apply(state.SetSpec{Base: l.Spec.Revision, Spec: spec})[0]; err != nil {
			t.Fatal(err)
		}
	}
	change("new", "ops")
	d, _ := l.Deliveries.Get("new")
	kept, _ := l.Deliveries.Get("ops")
	if d.Upto < old.Upto || d.Has(l.LastEvent+1) || kept.Upto != old.Upto {
		t.Errorf("new %+v, kept %+v (was %+v)", d, kept, old)
	}
	change("new")
	if _, there := l.Deliveries.Get("ops"); there {
		t.Error("a receiver that is gone still has its delivery")
	}
}

func TestASilenceCoversItsTime(t *testing.T) {
	l := alerted(t)
	s, _ := l.Silences.Get("service web")
	if s.Covers(l.Time) || !s.Covers(s.From) || s.Covers(s.Until) {
		t.Errorf("silence %+v", s)
	}
	for _, cmd := range []state.SilenceAlerts{{For: time.Hour}, {Subject: "service web", For: -1}, {Subject: "service web"}, {Subject: "service db"}} {
		if err := l.apply(cmd)[0]; !errors.Is(err, state.ErrRefused) {
			t.Errorf("%+v: %v", cmd, err)
		}
	}
	l.now = l.now.Add(25 * time.Hour)
	if err := l.apply(state.SilenceAlerts{Subject: "host a", For: time.Hour})[0]; err != nil {
		t.Error(err)
	}
	if l.Silences.Len() != 1 {
		t.Errorf("%d silences are kept", l.Silences.Len())
	}
}

package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
)

// post is an HTTP request that carries all or part of a message.
type post struct {
	url    string
	header map[string]string
	body   []byte
}

// posts formats a message for any receiver type except email.
func posts(r state.Receiver, s secrets, m message) ([]post, error) {
	to := cmp.Or(s.url, r.URL)
	switch r.Type {
	case state.ReceiverAlertmanager:
		return alertmanager(to, m)
	case state.ReceiverWebhook:
		return webhook(to, s.key, m)
	case state.ReceiverSlack:
		escape := strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")
		return one(to, map[string]any{"text": escape.Replace("*" + m.title() + "*\n" + m.text(30_000))})
	case state.ReceiverDiscord:
		// Do not let application output trigger mentions.
		return one(to, map[string]any{"content": "**" + m.title() + "**\n" + m.text(1700), "allowed_mentions": map[string]any{"parse": []string{}}})
	case state.ReceiverNtfy:
		priority := map[state.Severity]string{state.SeverityError: "high", state.SeverityWarning: "default"}[m.severity()]
		header := map[string]string{"Content-Type": "text/plain; charset=utf-8", "Title": mime.QEncoding.Encode("utf-8", m.title()), "Priority": cmp.Or(priority, "low")}
		if link := m.link(m.main()); link != "" {
			header["Click"] = link
		}
		return []post{{to, header, []byte(m.text(4000))}}, nil
	case state.ReceiverPagerDuty:
		return pagerDuty(cmp.Or(to, "https://events.pagerduty.com/v2/enqueue"), s.key, m)
	}
	return nil, fmt.Errorf("unknown receiver type %q", r.Type)
}

func one(to string, body any) ([]post, error) {
	data, err := json.Marshal(body)
	return []post{{url: to, body: data}}, err
}

// activeFor is how long Alertmanager keeps an alert active without a refresh;
// see Sender.refresh.
const activeFor = 5 * time.Minute

// alertmanager formats a message for POST /api/v2/alerts.
func alertmanager(to string, m message) ([]post, error) {
	type alert struct {
		Labels      map[string]string `json:"labels"`
		Annotations map[string]string `json:"annotations"`
		StartsAt    time.Time         `json:"startsAt"`
		EndsAt      time.Time         `json:"endsAt"`
		Source      string            `json:"generatorURL,omitempty"`
	}
	var all []alert
	for _, e := range m.events {
		if e.Alert == nil {
			continue
		}
		a := alert{
			Labels:      map[string]string{"alertname": e.Alert.Key, "subject": e.Alert.Subject, "severity": string(e.Alert.Severity), "project": m.projectOf(e), "cluster": m.cluster},
			Annotations: map[string]string{"summary": clean(e.Alert.Summary, 2000)},
			StartsAt:    e.Alert.Since, EndsAt: m.at.Add(activeFor), Source: m.link(e),
		}
		for name, value := range map[string]string{"hint": clean(e.Alert.Hint, 2000), "cause": e.Alert.Cause, "runbook_url": m.runbook(e)} {
			if value != "" {
				a.Annotations[name] = value
			}
		}
		if e.Kind == state.EventProblemCleared {
			a.EndsAt = e.At
		}
		all = append(all, a)
	}
	return one(strings.TrimSuffix(to, "/")+"/api/v2/alerts", all)
}

// webhook formats a message and signs it according to the Standard Webhooks
// specification, so that libraries can verify it.
func webhook(to, key string, m message) ([]post, error) {
	runbooks := map[string]string{}
	for _, e := range m.events {
		if book := m.runbook(e); book != "" {
			runbooks[e.Alert.Key] = book
		}
	}
	all, err := one(to, map[string]any{
		"url": m.link(m.main()), "runbooks": runbooks,
		"id": m.id, "project": m.project, "cluster": m.cluster, "host": m.host, "at": m.at, "title": m.title(), "severity": m.severity(), "events": m.events,
	})
	if err != nil {
		return nil, err
	}
	stamp := strconv.FormatInt(m.at.Unix(), 10)
	all[0].header = map[string]string{"Webhook-Id": m.id, "Webhook-Timestamp": stamp}
	if key != "" {
		signature, err := sign(key, m.id+"."+stamp+"."+string(all[0].body))
		if err != nil {
			return nil, err
		}
		all[0].header["Webhook-Signature"] = signature
	}
	return all, nil
}

// sign returns "v1," followed by the base64 HMAC-SHA256 of text. A key in the
// specification's format is "whsec_" followed by base64.
func sign(key, text string) (string, error) {
	raw := []byte(key)
	if encoded, ok := strings.CutPrefix(key, "whsec_"); ok {
		var err error
		if raw, err = base64.StdEncoding.DecodeString(encoded); err != nil {
			return "", errors.New("the secret starts with whsec_, but the rest is not valid base64")
		}
	}
	mac := hmac.New(sha256.New, raw)
	mac.Write([]byte(text))
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil)), nil
}

// pagerDuty returns one Events API v2 event for each problem.
func pagerDuty(to, key string, m message) (all []post, err error) {
	for _, e := range m.events {
		if e.Alert == nil {
			continue
		}
		body := map[string]any{"routing_key": key, "event_action": "resolve", "dedup_key": m.cluster + " " + e.Alert.ID()}
		if e.Kind != state.EventProblemCleared {
			body["event_action"] = "trigger"
			body["payload"] = map[string]any{
				"summary": clean(m.projectOf(e)+": "+e.Alert.Summary, 1000), "source": m.host, "severity": e.Alert.Severity,
				"timestamp": e.Alert.Since, "component": e.Alert.Subject, "class": e.Alert.Key, "custom_details": map[string]string{"hint": e.Alert.Hint, "cause": e.Alert.Cause},
			}
			if link := m.link(e); link != "" {
				body["client"], body["client_url"] = "supervisord", link
			}
			if book := m.runbook(e); book != "" {
				body["links"] = []map[string]string{{"href": book, "text": "Runbook"}}
			}
		}
		p, err := one(to, body)
		if err != nil {
			return nil, err
		}
		all = append(all, p...)
	}
	return all, nil
}

// send makes the requests in order.
func send(ctx context.Context, client *http.Client, token string, all []post) error {
	for _, p := range all {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, p.url, bytes.NewReader(p.body))
		if err != nil {
			return errors.New("its URL is not valid")
		}
		req.Header.Set("Content-Type", "application/json")
		req.Header.Set("User-Agent", "supervisord")
		for name, value := range p.header {
			req.Header.Set(name, value)
		}
		if token != "" {
			req.Header.Set("Authorization", "Bearer "+token)
		}
		if err := do(client, req); err != nil {
			return err
		}
	}
	return nil
}

// do sends a request and returns an error unless the status is 2xx. The URL may
// be secret, so errors omit it.
func do(client *http.Client, req *http.Request) error {
	answer, err := client.Do(req)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return failed.Err
	}
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(answer.Body, 4<<10)) // the status suffices if this fails
	if answer.StatusCode < 200 || answer.StatusCode > 299 {
		err := fmt.Errorf("the receiver responded with %s: %s", answer.Status, text.Quote(string(body)))
		return httpFailure(err, answer, time.Now())
	}
	return nil
}

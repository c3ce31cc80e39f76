package strikes_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/supervisord/supervisord/internal/ingress/strikes"
	"github.com/supervisord/supervisord/lbconfig"
)

func post(r *strikes.Relay, message string) int {
	w := httptest.NewRecorder()
	r.Accept(w, httptest.NewRequest(http.MethodPost, lbconfig.StrikesPath, strings.NewReader(message)))
	return w.Code
}

func TestSilentHostDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got := make(chan string, 3)
		r := strikes.NewRelay(strikes.Options{
			Others: func() []string { return []string{"silent", "old", "good"} },
			Send: func(ctx context.Context, address, message string) error {
				switch address {
				case "silent":
					<-ctx.Done()
					return ctx.Err()
				case "old":
					return errors.New("404")
				}
				got <- message
				return nil
			},
			Log: slog.New(slog.DiscardHandler),
		})
		ctx, cancel := context.WithCancel(t.Context())
		stopped := make(chan error)
		go func() { stopped <- r.Run(ctx) }()
		for _, message := range []string{"a", "b", "c"} {
			status := post(r, message)
			if synctest.Wait(); status != http.StatusAccepted || len(got) != 1 || <-got != message {
				t.Errorf("%s got status %d, and has not arrived immediately", message, status)
			}
		}
		cancel()
		if err := <-stopped; !errors.Is(err, context.Canceled) {
			t.Errorf("Run returned %v", err)
		}
	})
}

func TestMessagesThatAreNotSent(t *testing.T) {
	var others []string
	r := strikes.NewRelay(strikes.Options{Others: func() []string { return others }})
	if status := post(r, "a"); status != http.StatusNoContent {
		t.Errorf("a single host responds with %d", status)
	}
	others = []string{"b"}
	if status := post(r, strings.Repeat("a", lbconfig.MaxStrikes+1)); status != http.StatusBadRequest {
		t.Errorf("a large message gets %d", status)
	}
	for n := 0; post(r, "a") != http.StatusServiceUnavailable; n++ {
		if n == 1000 {
			t.Fatal("the backlog has no limit")
		}
	}
}

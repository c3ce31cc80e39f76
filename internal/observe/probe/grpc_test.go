package probe

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// grpcServer responds to each call with the given message and status.
func grpcServer(t *testing.T, message, status string) (address string, asked *string) {
	t.Helper()
	asked = new(string)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		*asked = r.Method + " " + r.URL.Path + " " + r.Header.Get("Content-Type") + " " + string(body)
		w.Header().Set("Content-Type", "application/grpc")
		if message == "" {
			w.Header().Set("Grpc-Status", status)
			return
		}
		w.Header().Set("Trailer", "Grpc-Status")
		_, _ = io.WriteString(w, message)
		w.Header().Set("Grpc-Status", status)
	}))
	s.Config.Protocols = &http.Protocols{}
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	return s.Listener.Addr().String(), asked
}

func TestGRPC(t *testing.T) {
	for _, tc := range []struct {
		name, message, status string
		kind                  error
		words                 []string
	}{
		{"serving", "\x00\x00\x00\x00\x02\x08\x01", "0", nil, nil},
		{"not serving", "\x00\x00\x00\x00\x02\x08\x02", "0", ErrBadAnswer, []string{"gRPC health check shop.Cart: NOT_SERVING"}},
		{"unknown", "\x00\x00\x00\x00\x00", "0", ErrBadAnswer, []string{"UNKNOWN"}},
		{"nonsense", "\x00\x00\x00\x00\x02\x0a\x01", "0", ErrBadAnswer, []string{"not a health status"}},
		{"cut short", "\x00\x00\x00\x00\x09\x08\x01", "0", ErrBadAnswer, []string{"not a gRPC message"}},
		{"no health service", "", "12", ErrBadAnswer, []string{"has no health service"}},
		{"no such service", "", "5", ErrBadAnswer, []string{"status 5"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			address, asked := grpcServer(t, tc.message, tc.status)
			_, err := patiently(t.Context(), Check{Kind: GRPC, Address: address, Service: "shop.Cart", Timeout: time.Minute})
			check(t, err, tc.kind, tc.words...)
			if want := "POST /grpc.health.v1.Health/Check application/grpc \x00\x00\x00\x00\x0b\x0a\x09shop.Cart"; *asked != want {
				t.Errorf("asked %q, want %q", *asked, want)
			}
		})
	}
}

func TestGRPCOfAnotherServer(t *testing.T) {
	s := httptest.NewServer(http.NotFoundHandler())
	defer s.Close()
	_, err := patiently(t.Context(), Check{Kind: GRPC, Address: s.Listener.Addr().String()})
	check(t, err, ErrBadAnswer)
}

package session_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/supervisord/supervisord/internal/cluster/session"
)

func TestNoInputIsSentBeforeTheSessionIsAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, refused := make(chan session.Frame, 1), errors.New("no such service")
		in <- session.Frame{}
		_, err := session.Talk(func(r *http.Request) (*http.Response, error) {
			if f, err := session.ReadFrame(r.Body); err != nil || f.Kind != session.FrameOrder {
				t.Errorf("it begins with %+v, %v", f, err)
			}
			synctest.Wait()
			return nil, refused
		}, httptest.NewRequest(http.MethodPost, "/", nil), session.Order{}, in, nil)
		if !errors.Is(err, refused) || len(in) != 1 {
			t.Errorf("%d frames of input are left, and it ended with %v", len(in), err)
		}
	})
}

package progress

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/supervisor/api"
)

func TestRequestWaitsForItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := time.Now().Add(time.Minute)
		request := func() (string, error) {
			if time.Now().Before(free) {
				return "", &api.Error{WaitsFor: "the switch of db"}
			}
			return "started", nil
		}
		var out strings.Builder
		_, err := InTurn(t.Context(), &out, 5*time.Second, request)
		if e, ok := errors.AsType[*api.Error](err); !ok || e.WaitsFor != "" || !strings.Contains(err.Error(), "nothing was started") {
			t.Errorf("after the timeout: %v", err)
		}
		out.Reset()
		got, err := InTurn(t.Context(), &out, 0, request)
		if err != nil || got != "started" || out.String() != "waiting for the switch of db to finish\n" {
			t.Errorf("got %q, %v and the output %q", got, err, out.String())
		}
	})
}

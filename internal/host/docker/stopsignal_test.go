package docker_test

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/docker"
)

func TestWatchReportsTheContainersOwnStopSignal(t *testing.T) {
	for _, tc := range []struct {
		stopSignal string
		sent       int
		stops      bool
	}{
		{"", 15, true}, {"", 28, false}, {"SIGWINCH", 28, true}, {"SIGWINCH", 1, false}, {"SIGWINCH", 9, true},
		{"winch", 28, true}, {"10", 10, true}, {"SIGRTMIN+3", 37, true}, {"RTMAX-1", 63, true}, {"SIGRTMIN", 34, true},
	} {
		const ours = `"io.supervisord.cluster":"c1"`
		inspected := `{"Id":"a","State":{"Running":true},"HostConfig":{},"NetworkSettings":{},"Config":{"StopSignal":%q,"Labels":{%s}}}`
		killed := `{"Type":"container","Action":"kill","Actor":{"ID":"a","Attributes":{"signal":"%d",%s}}}`
		e := (&fakeEngine{api: "1.41", answers: map[string]http.HandlerFunc{
			"/containers/a/json": says(200, fmt.Sprintf(inspected, tc.stopSignal, ours)),
			"/events":            says(200, fmt.Sprintf(killed, tc.sent, ours)),
		}}).serve(t, docker.Options{})
		if _, err := e.Inspect(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		stops := false
		err := e.Watch(t.Context(), func(e agent.Event) { stops = stops || e.Kind == agent.Signalled })
		if !errors.Is(err, docker.ErrUnavailable) || stops != tc.stops {
			t.Errorf("%+v: a stop is reported: %v, and the stream ends with %v", tc, stops, err)
		}
	}
}

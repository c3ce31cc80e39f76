package progress

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Canary prints events until a canary is serving, and returns an error if it
// never does.
func (w *Watch) Canary(ctx context.Context, client *api.Client, begun api.Deployed) error {
	k := *begun.Canary
	share := console.Share(k.Share)
	fmt.Fprintf(w.Err, "canary alongside revision %d, with %s of the requests: %s\n", k.Base, share, k.Change)
	if len(k.Held) > 0 {
		fmt.Fprintf(w.Err, "replaced only when the canary is promoted: %s\n", strings.Join(k.Held, ", "))
	}
	if !w.Detach {
		ctx, cancel := cli.WithTimeout(ctx, w.Timeout)
		defer cancel()
		p := &events{Watch: w, client: client, after: begun.LastEvent, scope: scope{services: k.Services, revision: k.Base}}
		var err error
		if k, err = p.canary(ctx, k); err != nil {
			return w.unfinished("the canary", err, "supervisord canary")
		}
	}
	if w.JSON {
		if err := console.JSON(w.Out, k); err != nil {
			return err
		}
	}
	switch {
	case k.State != state.CanaryServing:
		return fmt.Errorf("the canary has %s: %s", k.State, console.Printable(k.Why))
	case !w.JSON && !w.Detach:
		w.Screen().Printf("the canary receives %s of the requests. Compare it with supervisord canary, then run supervisord promote or abort\n", share)
	}
	return nil
}

// canary waits until every service of a canary has a serving instance.
func (p *events) canary(ctx context.Context, k api.Canary) (api.Canary, error) {
	now := k
	err := p.until(ctx, func() (bool, error) {
		answer, err := p.client.Canary(ctx)
		if err != nil {
			return false, err
		}
		if answer.ID != k.ID {
			return false, errors.New("another canary has replaced it")
		}
		now = answer
		return now.State != state.CanaryServing || allServe(now), nil
	})
	return now, err
}

func allServe(k api.Canary) bool {
	serving := map[string]bool{}
	for _, i := range k.Instances {
		serving[i.Service] = serving[i.Service] || i.Phase == state.Ready
	}
	for _, name := range k.Services {
		if !serving[name] {
			return false
		}
	}
	return true
}

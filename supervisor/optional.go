package supervisor

import (
	"context"

	"github.com/supervisord/supervisord/internal/host/agent"
)

// Released interfaces cannot get new methods, so components find these with type assertions.
// Without the checks, a rename would compile and turn a feature off. Packages that can import
// their implementation have such a check themselves.
var (
	_ agent.RedirectFinder = prober{}
	_ interface {
		SetAutoscale(text []byte, service string, values map[string]string) ([]byte, error)
	} = releaseBackend{}
	_ interface {
		ScratchLog(ctx context.Context, id string) (string, error)
	} = databaseContainers{}
)

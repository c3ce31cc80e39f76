package deploy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
)

// dockerContextTimeout is the timeout for the docker command to describe its context.
const dockerContextTimeout = 30 * time.Second

// dockerContext is the part of docker context inspect that locates an engine.
type dockerContext struct {
	Name      string
	Endpoints struct {
		Docker struct{ Host string }
	}
	TLSMaterial map[string][]string
}

// localDocker returns the address of the engine that the docker command would use, or ""
// for DOCKER_HOST or the default socket. Docker Desktop, Colima and rootless Docker publish
// their addresses only as contexts.
func localDocker(ctx context.Context, e cli.Env) (string, error) {
	if host, _ := e.Lookup("DOCKER_HOST"); strings.HasPrefix(host, "ssh://") {
		return "", cli.Invalid(errors.New("DOCKER_HOST needs SSH, which is not supported; unset it to use this machine's Docker"))
	} else if host != "" {
		return "", nil
	}
	active, err := activeDockerContext(ctx, e.Environ)
	selected, _ := e.Lookup("DOCKER_CONTEXT")
	address := active.Endpoints.Docker.Host
	switch {
	case selected == "default", active.Name == "default":
		return "", nil
	case err != nil && selected != "":
		return "", fmt.Errorf("DOCKER_CONTEXT: %w", err)
	case errors.Is(err, exec.ErrNotFound):
		return "", nil
	case err != nil:
		fmt.Fprintf(e.Err, "warning: using Docker's default socket: %v\n", err)
		return "", nil
	case strings.HasPrefix(address, "unix://"), strings.HasPrefix(address, "tcp://") && len(active.TLSMaterial) == 0:
		return address, nil
	}
	return "", cli.Invalid(fmt.Errorf("the Docker context %s needs SSH or TLS, which is not supported; select a local engine with DOCKER_CONTEXT or DOCKER_HOST", active.Name))
}

func activeDockerContext(ctx context.Context, environ []string) (active dockerContext, err error) {
	ctx, cancel := context.WithTimeout(ctx, dockerContextTimeout)
	defer cancel()
	var messages strings.Builder
	cmd := exec.CommandContext(ctx, "docker", "context", "inspect", "--format", "{{json .}}")
	cmd.Env = environ
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out, &active)
	}
	if err != nil {
		return active, fmt.Errorf("docker context inspect: %w: %s", err, cmp.Or(strings.TrimSpace(messages.String()), "no message"))
	}
	return active, nil
}

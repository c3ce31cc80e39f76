package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
)

// Command is a command to run in a container.
type Command struct {
	Argv []string
	// Env is added to the container's environment, as NAME=value.
	Env []string
	// If Stdin is nil, the command's input stays open and empty for the
	// duration of the call. The command reads EOF when the call returns or this
	// process exits.
	Stdin          io.Reader
	Stdout, Stderr io.Writer
}

// Run runs a command in one of our containers or in a scratch container and
// returns its exit code. If ctx is canceled, Run returns but the command may
// keep running; it can detect this by EOF on its input. The error wraps
// ErrNotRunning if the container is not running.
func (e *Engine) Run(ctx context.Context, id string, c Command) (exitCode int, err error) {
	found, err := e.inspectAny(ctx, id)
	if err == nil && !e.owns(found) && found.Config.Labels[LabelScratch] != e.cluster {
		err = fmt.Errorf("%w of cluster %s", agent.ErrNoContainer, e.cluster)
	}
	if err == nil && !found.State.Running {
		err = fmt.Errorf("%w: status %s, exit code %d", ErrNotRunning, found.State.Status, found.State.ExitCode)
	}
	if err == nil {
		o := container.ExecOptions{Cmd: c.Argv, Env: c.Env, AttachStdin: true}
		exitCode, err = e.execAs(ctx, found.ID, o, c.Stdin, c.Stdout, c.Stderr)
	}
	if err != nil {
		return 0, failure(ctx, err, "run %q in container %s", first(c.Argv), id)
	}
	return exitCode, nil
}

// Scratch describes a temporary container for a restore test.
type Scratch struct {
	// Task is the task that the container is for, and Name is the container
	// name.
	Task, Name string
	Spec       state.Container
	// Keep mounts the definition's real volumes instead of empty, temporary
	// ones.
	Keep bool
	// Seed is a tar archive to extract into the directory SeedDir before the container
	// starts. It may be nil.
	Seed    io.Reader
	SeedDir string
	// Storage replaces the definition's mounts that have the same targets.
	Storage []state.Mount
	// Names resolve to the loopback address. Joins is the ID of a scratch container whose
	// network namespace and names this container shares, or "".
	Names []string
	Joins string
}

// scratchSpec is a definition without what belongs to the service: its data,
// its networks and ports. Configuration and secrets stay, read-only, except for
// the scripts that an image runs on an empty database.
func scratchSpec(s state.Container, keep bool) state.Container {
	var mounts []state.Mount
	for _, m := range s.Mounts {
		switch {
		case isInitScriptPath(m.Target):
		case m.ReadOnly || m.Type == "tmpfs" || keep:
			mounts = append(mounts, m)
		case isConfiguration(m):
			m.ReadOnly = true
			mounts = append(mounts, m)
		default:
			// Replace the data with an empty volume that is removed with the
			// container.
			mounts = append(mounts, state.Mount{Type: "volume", Target: m.Target})
			mounts = append(mounts, namedFiles(s, m)...)
		}
	}
	// ScratchLog needs a driver that the engine can read back.
	s.Logging = &state.Logging{Driver: "json-file", Options: map[string]string{"max-size": "1m", "max-file": "2"}}
	s.Files = slices.DeleteFunc(slices.Clone(s.Files), func(f state.File) bool { return isInitScriptPath(f.Path) })
	s.Mounts = mounts
	s.Ports = nil
	s.Expose = nil
	s.ExtraHosts = nil
	s.Networks = []state.Attachment{{Network: "none"}}
	s.Healthcheck = &state.Healthcheck{Test: []string{"NONE"}}
	return s
}

// configurationDir matches the directories in which database images look for
// configuration, secrets and extensions.
var configurationDir = regexp.MustCompile(`^(/usr/local)?/(etc|lib|share)/|^/usr/(lib|share)/|^(/var)?/run/secrets(/|$)|` +
	`^(/opt)?/bitnami/[^/]+/(conf|etc|mounted-etc|certs)(/|$)`)

// isConfiguration reports whether a writable mount is a host file or a configuration
// directory, as opposed to a directory with data.
func isConfiguration(m state.Mount) bool {
	if m.Type != "bind" {
		return false
	}
	if isRegular(m.Source) {
		return true
	}
	// Servers can be configured to keep their data anywhere.
	for _, data := range []string{"PG_VERSION", "ibdata1", "dump.rdb", "appendonlydir", "appendonly.aof"} {
		if _, err := os.Lstat(path.Join(m.Source, data)); err == nil {
			return false
		}
	}
	return configurationDir.MatchString(m.Target)
}

func isRegular(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.Mode().IsRegular()
}

// absolutePath matches a path in an argument, a script or a variable.
var absolutePath = regexp.MustCompile(`/[\w.@+/-]+`)

// settingsFile matches the names of configuration files, keys and certificates.
var settingsFile = regexp.MustCompile(`\.(conf|cnf|acl|crt|key|pem|so)$`)

// namedFiles returns read-only mounts for the configuration files and secrets in the
// writable directory m that the container's command or environment names.
func namedFiles(s state.Container, m state.Mount) (files []state.Mount) {
	if m.Type != "bind" {
		return nil
	}
	mounted := func(target string) bool {
		return slices.ContainsFunc(slices.Concat(s.Mounts, files), func(o state.Mount) bool {
			return len(o.Target) > len(m.Target) && (o.Target == target || strings.HasPrefix(target, o.Target+"/"))
		})
	}
	for _, word := range slices.Concat(s.Entrypoint, s.Command, s.Environment) {
		for _, target := range absolutePath.FindAllString(word, -1) {
			wanted := settingsFile.MatchString(target) || strings.Contains(word, "_FILE="+target) || strings.Contains(word, "cat "+target)
			target = path.Clean(target)
			inside, ok := strings.CutPrefix(target, strings.TrimSuffix(m.Target, "/")+"/")
			if source := path.Join(m.Source, inside); wanted && ok && isRegular(source) && !mounted(target) {
				files = append(files, state.Mount{Type: "bind", Source: source, Target: target, ReadOnly: true, MustExist: true})
			}
		}
	}
	return files
}

// isInitScriptPath reports whether path holds init scripts, which a database image runs
// if it has no data.
func isInitScriptPath(path string) bool {
	return strings.HasPrefix(path, "/docker-entrypoint-initdb.d")
}

// StartScratch creates and starts a container without a network. On error it
// leaves nothing behind.
func (e *Engine) StartScratch(ctx context.Context, s Scratch) (id string, err error) {
	spec := scratchSpec(s.Spec, s.Keep)
	spec.Mounts = withStorage(spec.Mounts, s.Spec.Mounts, s.Storage)
	for _, name := range s.Names {
		spec.ExtraHosts = append(spec.ExtraHosts, name+":127.0.0.1")
	}
	if s.Joins != "" {
		// A client may run the scripts that a server would use for its initialization.
		spec.Mounts = s.Spec.Mounts
		spec.Files = s.Spec.Files
		spec.Networks = []state.Attachment{{Network: "container:" + s.Joins}}
	}
	c, err := translate(agent.Launch{Spec: spec})
	if err != nil {
		return "", fmt.Errorf("start scratch container: %w", err)
	}
	c.config.Labels = map[string]string{LabelScratch: e.cluster, LabelTask: s.Task}
	late, cancel := outlive(ctx, settleFor)
	defer cancel()
	id, err = e.createOnce(late, s.Name, c)
	if noImage(err) {
		if err = acquire(ctx, e, s.Spec.Source()); err == nil {
			id, err = e.createOnce(late, s.Name, c)
		}
	}
	if err != nil {
		return "", failure(ctx, err, "start scratch container")
	}
	if s.Seed != nil {
		err = e.api().CopyToContainer(ctx, id, s.SeedDir, s.Seed, container.CopyToContainerOptions{})
	}
	short, cancelStart := e.withTimeout(late)
	defer cancelStart()
	if err == nil {
		err = e.api().ContainerStart(short, id, container.StartOptions{})
	}
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return "", errors.Join(failure(ctx, err, "start scratch container"), e.delete(late, id))
	}
	return id, nil
}

// RemoveScratch removes a scratch container and its data. It succeeds if the
// container does not exist.
func (e *Engine) RemoveScratch(ctx context.Context, id string) error {
	c, err := e.inspectAny(ctx, id)
	if errors.Is(err, agent.ErrNoContainer) {
		return nil
	}
	if err == nil && c.Config.Labels[LabelScratch] != e.cluster {
		err = fmt.Errorf("%w of cluster %s", agent.ErrNoContainer, e.cluster)
	}
	if err == nil {
		err = e.endPause(ctx, c)
	}
	if err == nil {
		err = e.delete(ctx, c.ID)
	}
	if err != nil && !cerrdefs.IsNotFound(err) {
		return failure(ctx, err, "remove scratch container %s", id)
	}
	return nil
}

// ScratchLog returns the last lines of a scratch container's log as one line, with
// passwords removed.
func (e *Engine) ScratchLog(ctx context.Context, id string) (string, error) {
	c, err := e.inspectAny(ctx, id)
	if err == nil && c.Config.Labels[LabelScratch] != e.cluster {
		err = fmt.Errorf("%w of cluster %s", agent.ErrNoContainer, e.cluster)
	}
	if err != nil {
		return "", failure(ctx, err, "read the log of container %s", id)
	}
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	log, err := e.api().ContainerLogs(short, c.ID, container.LogsOptions{ShowStdout: true, ShowStderr: true, Tail: "8"})
	if err != nil {
		return "", failure(ctx, err, "read the log of container %s", id)
	}
	defer log.Close()
	var text strings.Builder
	if c.Config.Tty {
		_, err = io.Copy(&text, log)
	} else {
		_, err = stdcopy.StdCopy(&text, &text, log)
	}
	if err != nil {
		return "", failure(ctx, err, "read the log of container %s", id)
	}
	return redact.Output(text.String(), c.Config.Env), nil
}

// Scratches returns this cluster's scratch containers on this host, as a map
// from container ID to task.
func (e *Engine) Scratches(ctx context.Context) (map[string]string, error) {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	list, err := e.api().ContainerList(short, container.ListOptions{
		All: true, Filters: filters.NewArgs(filters.Arg("label", LabelScratch+"="+e.cluster)),
	})
	if err != nil {
		return nil, failure(ctx, err, "list scratch containers")
	}
	tasks := map[string]string{}
	for _, c := range list {
		tasks[c.ID] = c.Labels[LabelTask]
	}
	return tasks, nil
}

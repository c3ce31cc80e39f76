package tasks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/tempname"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
)

// store implements storageFormat.
func (f commandFormat) store(ctx context.Context, c state.Cluster, w *work, job backup.Job, _ []state.Mount) (m backup.Manifest, copies []backup.Copy, remark string, err error) {
	container, err := serving(c, f.Host, w.task.Service)
	if err != nil {
		return m, nil, "", err
	}
	job.Dumper = commandDumper{f, container, c.Spec.Services[w.task.Service]}
	m, copies, err = job.Run(ctx)
	return m, copies, "", err
}

// commandDumper runs a service's dump command in its container.
type commandDumper struct {
	format    commandFormat
	container string
	service   state.Service
}

// Extension implements backup.Dumper.
func (commandDumper) Extension() string { return ".dump" }

// Dump implements backup.Dumper.
func (d commandDumper) Dump(ctx context.Context, to io.Writer) (backup.Content, error) {
	wrote := false
	c := dump.Command{Argv: d.service.Backup.Storage.Dump, Stdout: io.MultiWriter(to, onWrite(func() { wrote = true }))}
	err := d.format.runCommand(ctx, d.container, d.service, "dump", c)
	if err == nil && !wrote {
		err = errors.New("the dump command wrote nothing to its standard output")
	}
	return backup.Content{Engine: state.EngineCommand}, err
}

// commandError is the failure of a command from the compose file.
type commandError struct {
	key    string
	code   int
	output string
}

func (e *commandError) Error() string {
	content := fmt.Sprintf("the %s command exited with code %d", e.key, e.code)
	if e.output == "" {
		return content
	}
	return content + ": " + text.QuoteTail(e.output, len(e.output))
}

// rejectsData reports whether err shows that a restore or check command ran and failed.
func rejectsData(err error) bool {
	failed, ok := errors.AsType[*commandError](err)
	// Higher codes mean that the command could not be run or was killed.
	return ok && failed.code < 126 && !isServerError(err) && !outOfSpace(err)
}

// runCommand runs the command that an x-backup key specifies.
func (f commandFormat) runCommand(ctx context.Context, container string, s state.Service, key string, c dump.Command) error {
	var output text.TailWriter
	if c.Stderr = &output; c.Stdout == nil {
		c.Stdout = &output
	}
	code, err := f.runWatched(ctx, container, c)
	if err == nil && code != 0 {
		err = &commandError{key, code, redact.Output(output.String(), slices.Concat(s.Container.Environment, c.Argv))}
	}
	return err
}

// extract runs the restore command in a temporary container of the service that has the given
// empty storage. In a restore test, it also runs the check command there.
func (f commandFormat) extract(ctx context.Context, w *work, r restoration, a archive, storage []state.Mount) error {
	s := r.service
	check := w.task.Kind == state.TaskRestoreTest
	w.progress.Enter("start")
	id, err := f.Containers.StartScratch(ctx, Scratch{Task: w.task.ID, Name: tempname.New("restore"), Spec: s.Container, Storage: storage})
	if err != nil {
		return serverError{err}
	}
	defer f.removeScratch(ctx, id)
	if err := f.awaitServer(ctx, s, id); err != nil {
		return err
	}
	w.progress.Enter("restore")
	err = a.read(ctx, func(plain io.Reader) error {
		return f.runCommand(ctx, id, s, "restore", dump.Command{Argv: s.Backup.Storage.Restore, Stdin: plain})
	})
	if argv := s.Backup.Storage.Check; err == nil && check && len(argv) > 0 {
		w.progress.Enter("check")
		err = f.runCommand(ctx, id, s, "check", dump.Command{Argv: argv, Stdin: strings.NewReader("")})
	}
	if err != nil && !gone(err) && f.hasExited(ctx, id) {
		err = serverError{fmt.Errorf("the temporary server stopped%s: %w", f.scratchLog(ctx, id), err)}
	}
	if err != nil {
		return err
	}
	w.progress.Enter("stop")
	return f.Data.End(ctx, id)
}

// hasExited reports whether a scratch container exits within a second.
func (f commandFormat) hasExited(ctx context.Context, id string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err := f.storage.Wait(ctx, id)
	return err == nil
}

// listening is the readiness of a server about which only its listening socket is known.
type listening struct {
	containers Containers
	container  string
}

// Ready checks the ports itself, because the final server's process exists before it listens.
func (l listening) Ready(ctx context.Context) error {
	stage, err := l.containers.Run(ctx, l.container, dump.Command{Argv: []string{"sh", "-c", listenStage}})
	if err == nil && stage != stageFinal && stage != stageLoopback {
		err = errors.New("the server does not listen on a TCP port")
	}
	return err
}

// awaitServer waits until the ready command succeeds. Without one, it waits until the server
// listens on a TCP port.
func (f commandFormat) awaitServer(ctx context.Context, s state.Service, id string) error {
	argv := s.Backup.Storage.Ready
	if len(argv) == 0 {
		if err := f.awaitScratch(ctx, listening{f.Containers, id}, id); err != nil {
			return fmt.Errorf("%w; if the server listens on no TCP port or its image has no shell, set x-backup.ready", err)
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, scratchReady)
	defer cancel()
	for {
		err := f.runCommand(ctx, id, s, "ready", dump.Command{Argv: argv, Stdin: strings.NewReader("")})
		if err == nil {
			return nil
		}
		if errors.Is(err, ErrNotRunning) || ctxtime.Sleep(ctx, readyEach) != nil {
			return serverError{fmt.Errorf("the temporary server did not become ready%s: %w", f.scratchLog(context.WithoutCancel(ctx), id), err)}
		}
	}
}

// checkFiles runs the check command, if there is one, in a temporary container of the service
// that has the restored storage.
func (k storageKind) checkFiles(ctx context.Context, w *work, s state.Service, storage []state.Mount) error {
	argv := s.Backup.Storage.Check
	if len(argv) == 0 {
		return nil
	}
	w.progress.Enter("check")
	spec := s.Container
	spec.Entrypoint = argv
	spec.Command = []string{}
	id, err := k.Containers.StartScratch(ctx, Scratch{Task: w.task.ID, Name: tempname.New("drill"), Spec: spec, Storage: storage})
	if err != nil {
		return serverError{err}
	}
	defer k.removeScratch(ctx, id)
	limit := k.quietLimit()
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	code, err := k.storage.Wait(limited, id)
	switch {
	case err != nil:
		return serverError{fmt.Errorf("the check command did not finish within %s: %w", limit, err)}
	case code != 0:
		return &commandError{"check", code, strings.Trim(k.scratchLog(ctx, id), " ()")}
	}
	return nil
}

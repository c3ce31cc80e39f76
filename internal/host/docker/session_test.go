package docker_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/internal/host/docker"
)

// A session forwards input, the terminal size and signals, and returns the exit
// code. The fake engine echoes input. Like a busy real engine, it has no terminal
// and no process ID at first.
func TestASessionOnATerminal(t *testing.T) {
	command := exec.CommandContext(t.Context(), "sleep", "1000")
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	var running atomic.Bool
	running.Store(true)
	sizes := make(chan string, 10)
	resized, inspected := 0, 0
	d := &fakeEngine{api: "1.41", answers: map[string]http.HandlerFunc{
		"/containers/c0ffee/json": says(http.StatusOK, `{"Id":"c0ffee","Name":"/db-1","State":{"Running":true,"Status":"running"},"HostConfig":{},
			"Config":{"Labels":{"io.supervisord.cluster":"c1"}},"NetworkSettings":{}}`),
		"/containers/c0ffee/exec": says(http.StatusCreated, `{"Id":"e1"}`),
		"/exec/e1/resize": func(w http.ResponseWriter, r *http.Request) {
			if resized++; resized == 1 {
				says(http.StatusInternalServerError, `{"message":"no such exec"}`)(w, r)
				return
			}
			sizes <- r.URL.Query().Get("w") + "x" + r.URL.Query().Get("h")
		},
		"/exec/e1/json": func(w http.ResponseWriter, _ *http.Request) {
			switch inspected++; inspected {
			case 1:
				fmt.Fprint(w, `{"ID":"e1","Running":false,"ExitCode":null,"Pid":0}`)
			case 2:
				fmt.Fprint(w, `{"ID":"e1","Running":true,"ExitCode":null,"Pid":0}`)
			default:
				fmt.Fprintf(w, `{"ID":"e1","Running":%t,"ExitCode":7,"Pid":%d}`, running.Load(), command.Process.Pid)
			}
		},
		"/exec/e1/start": func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			conn, both, err := w.(http.Hijacker).Hijack()
			if err != nil {
				return
			}
			defer conn.Close()
			_, _ = io.WriteString(conn, "HTTP/1.1 101 UPGRADED\r\nContent-Type: application/vnd.docker.raw-stream\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n")
			_, _ = io.Copy(conn, both)
			running.Store(false)
		},
	}}
	e := d.serve(t, docker.Options{})
	in := make(chan session.Frame)
	var out bytes.Buffer
	type end struct {
		code int
		err  error
	}
	ended := make(chan end, 1)
	go func() {
		o := session.Order{Run: &session.Command{Argv: []string{"sh"}, Terminal: true, Size: session.Size{Width: 80, Height: 40}}}
		code, err := docker.Sessions{Engine: e}.Serve(context.WithoutCancel(t.Context()), "c0ffee", o, in, session.NewWriter(&out, nil))
		ended <- end{code, err}
	}()
	if size := wait.Receive(t, "a resize", sizes); size != "80x40" {
		t.Errorf("the first size is %s", size)
	}
	in <- session.Frame{Kind: session.FrameResize, Data: []byte(`{"width":132,"height":50}`)}
	if size := wait.Receive(t, "a resize", sizes); size != "132x50" {
		t.Errorf("the next size is %s", size)
	}
	in <- session.Frame{Kind: session.FrameSignal, Data: []byte{byte(syscall.SIGTERM)}}
	_ = command.Wait()
	if s, ok := command.ProcessState.Sys().(syscall.WaitStatus); !ok || s.Signal() != syscall.SIGTERM {
		t.Errorf("the command ended with %s", command.ProcessState)
	}
	in <- session.Frame{Kind: session.FrameInput, Data: []byte("ls\r")}
	in <- session.Frame{Kind: session.FrameInputEnd}
	if got := wait.Receive(t, "the session ends", ended); got.err != nil || got.code != 7 {
		t.Errorf("exit code %d, %v", got.code, got.err)
	}
	if f, err := session.ReadFrame(&out); err != nil || string(f.Data) != "ls\r" {
		t.Errorf("%q came back, %v", f.Data, err)
	}
}

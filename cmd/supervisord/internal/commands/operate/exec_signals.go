package operate

import (
	"context"
	"encoding/json"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/session"
)

// interruptTimeout is how long a command may take to exit after an interrupt
// before the session is closed.
const interruptTimeout = 10 * time.Second

// passSignals forwards this process's signals and terminal resizes to the
// command until the session ends. It closes the session if the command does not
// exit in time after an interrupt.
func passSignals(interrupted, talking context.Context, end context.CancelFunc, t *terminals, in chan<- session.Frame) {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGWINCH)
	defer signal.Stop(signals)
	interrupts := interrupted.Done()
	var late <-chan time.Time
	for {
		select {
		case <-talking.Done():
			return
		case <-interrupts:
			interrupts = nil
			late = time.After(interruptTimeout)
		case <-late:
			end()
			return
		case s := <-signals:
			number, _ := s.(syscall.Signal)
			f := session.Frame{Kind: session.FrameSignal, Data: []byte{byte(number)}}
			if number == syscall.SIGWINCH {
				if t == nil {
					continue
				}
				f = resized(t)
			}
			send(talking, in, f)
		}
	}
}

func resized(t *terminals) session.Frame {
	// Encoding two numbers cannot fail.
	data, _ := json.Marshal(sizeOf(t.out))
	return session.Frame{Kind: session.FrameResize, Data: data}
}

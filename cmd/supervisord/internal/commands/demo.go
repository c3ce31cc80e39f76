package commands

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/demo/rig"
)

// demoProbe is the service on which the demo measures the host's capacity, so it has
// no CPU limit. It then becomes demoSecure, without a restart.
const demoProbe = `services:
  secure:
    image: %s
    x-ingress: {hosts: [` + demoHost + `], port: 4000}
`

// probeTime is the duration of that measurement.
const probeTime = 1500 * time.Millisecond

// demoCompose scales in much sooner than is sensible in production, to keep the
// demo short.
const demoCompose = `services:
  backend:
    image: %s
    environment: {WORK_MS: "5"}
    deploy: {replicas: 2, resources: {limits: {cpus: "%.2f", memory: 64M}}}
    x-autoscale:
      min: 2
      max: 6
      cpu: {scale_out_above: 70%%, scale_in_below: 30%%}
      sample_every: 250ms
      warm_up: 2s
      scale_in: {window: 4s, stabilization: 6s, cooldown: 3s, max_step: 50%%}
    x-ingress:
      hosts: [_]
      port: 4000
      health: {path: /admin/monitoring/health, every: 5s}
`

// Demo returns the demo command.
func Demo(e cli.Env) *cobra.Command {
	var source string
	c := &cobra.Command{
		Use:   "demo",
		Short: "Demonstrate autoscaling under real load, behind nginx",
		Long: `demo starts a CPU-bound backend, a private nginx and a one-host cluster in a
temporary directory, sends rising and falling load through nginx, and prints a
summary. It first measures what the host can serve, and uses a smaller load and
smaller instances on a slow or busy host. It needs only Docker and nginx, and
pulls no image. It removes everything it created.`,
		Example: "  supervisord demo",
		Args:    cli.Want(),
		RunE:    func(cmd *cobra.Command, _ []string) error { return runDemo(cmd.Context(), e, source) },
	}
	c.Flags().StringVar(&source, "source", "", "compile examples/backend from this checkout instead of using the built-in backend")
	c.AddCommand(&cobra.Command{
		Use:    "backend",
		Short:  "Serve the demo backend (started by the demo)",
		Hidden: true,
		Args:   cli.Want(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			l, err := net.Listen("tcp", ":4000")
			if err != nil {
				return err
			}
			return demo.ServeBackend(cmd.Context(), l)
		},
	})
	return c
}

func runDemo(ctx context.Context, e cli.Env, source string) (err error) {
	undo := func(what string, f func(context.Context) error) {
		// An interrupt stops the demo but not the cleanup.
		end, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		if failed := f(end); failed != nil {
			err = errors.Join(err, fmt.Errorf("clean up the %s: %w", what, failed))
		}
	}
	fmt.Fprintln(e.Out, "building the demo backend")
	image := demo.Image{Source: source, Environ: e.Environ}
	build := image.Import
	if source != "" {
		build = image.Build
	}
	name, err := build(ctx)
	if err != nil {
		return err
	}
	defer undo("image", func(ctx context.Context) error { return image.Remove(ctx, name) })
	binary, err := os.Executable()
	if err != nil {
		return fmt.Errorf("locate the supervisord binary: %w", err)
	}
	log, err := os.CreateTemp("", "supervisord-demo-*.log")
	if err != nil {
		return fmt.Errorf("create the daemon's log file: %w", err)
	}
	defer func() {
		err = errors.Join(err, log.Close())
		if err != nil {
			fmt.Fprintln(e.Err, "the daemon's log is in", log.Name())
			return
		}
		err = os.Remove(log.Name())
	}()
	r, err := rig.New(ctx, binary, log)
	if err != nil {
		return err
	}
	defer undo("installation", r.Close)
	return play(ctx, e, r, name)
}

// measure returns the size of the demo that the host can serve through nginx.
func measure(ctx context.Context, out io.Writer, url string) (demo.Size, error) {
	if err := serving(ctx, url, demoHost); err != nil {
		return demo.Size{}, err
	}
	capacity, err := demo.Capacity(ctx, url, demoHost, probeTime)
	if err != nil {
		return demo.Size{}, err
	}
	size := demo.SizeFor(capacity)
	fmt.Fprintf(out, "this host serves %.0f requests per second: the load will rise to %.0f, on instances with %.2f CPUs\n", capacity, size.High, size.CPUs)
	return size, nil
}

// play starts the daemon, raises and lowers the load, and prints the summary.
func play(ctx context.Context, e cli.Env, r *rig.Rig, image string) error {
	if err := r.WriteCompose(fmt.Sprintf(demoProbe, image)); err != nil {
		return err
	}
	fmt.Fprintf(e.Out, "starting the daemon: nginx on http://%s, API and web UI on http://%s\n", r.Public, r.API)
	if err := r.Start(ctx); err != nil {
		return err
	}
	url := "http://" + r.Public + "/"
	size, err := measure(ctx, e.Out, url)
	if err != nil {
		return err
	}
	if err := r.WriteCompose(fmt.Sprintf(demoCompose+demoSecure, image, size.CPUs, image)); err != nil {
		return err
	}
	if err := serving(ctx, url, r.Public); err != nil {
		return err
	}
	if err := showTLS(ctx, e.Out, r); err != nil {
		return err
	}
	load, err := demo.NewLoad(demo.LoadOptions{
		URL: url, Open: true, Rate: size.Low, Fresh: 0.5,
		Methods: []demo.Method{{Name: "GET", Weight: 4}, {Name: "POST", Weight: 1}},
	})
	if err != nil {
		return err
	}
	s := newShow(r, load, size, screenOn(e.Out))
	summary, err := s.run(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(e.Out, "\n%s\n", strings.Join(summary.Render(), "\n"))
	return demoVerdict(summary)
}

// demoVerdict returns an error if the summary shows that the demo failed.
func demoVerdict(s demo.Summary) error {
	switch {
	case s.Good():
		return nil
	case s.Lost() > 0:
		return fmt.Errorf("%s timed out or got a wrong response; if this host is busy with other work, try again later", console.Counted(int(s.Lost()), "request"))
	}
	return errors.New("the demo did not scale as expected; see the summary")
}

// screenOn returns a Screen that redraws in place if w is a terminal, and
// prints lines otherwise.
func screenOn(w io.Writer) *demo.Screen {
	if t, ok := w.(*console.Terminal); ok {
		return demo.NewScreen(t.File(), demo.ScreenOf(t.File()))
	}
	return demo.NewScreen(w, demo.ScreenOptions{})
}

// serving waits for the first successful response of a site through nginx.
func serving(ctx context.Context, url, host string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	last := errors.New("no request sent yet")
	for {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return err
		}
		req.Host = host
		resp, err := http.DefaultClient.Do(req)
		if err == nil {
			err = resp.Body.Close()
			if err == nil && resp.StatusCode == http.StatusOK {
				return nil
			}
			err = errors.Join(err, errors.New(resp.Status))
		}
		if ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for the first response: %w (last: %w)", ctx.Err(), last)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

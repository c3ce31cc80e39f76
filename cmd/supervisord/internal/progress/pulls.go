package progress

import (
	"context"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

// layerInterval is the minimum interval between progress lines for one layer.
const layerInterval = 2 * time.Second

// WithPulls runs call, which may wait for other deploys and for images. Meanwhile it prints
// the waiting deploys, and the hosts' progress for each layer.
func WithPulls[T any](ctx context.Context, w *Watch, client *api.Client, call func() (T, error)) (answer T, err error) {
	p := &pulls{Screen: console.NewScreen(w.Err, w.Lookup), seen: map[string]seenLayer{}}
	look := func(print bool) {
		// Ignore errors here; the call reports any that matter.
		if all, err := api.AllPulls(ctx, client); err == nil {
			p.look(all.Pulls, time.Now(), print)
			p.printQueue(all.Waiting, time.Now())
		}
	}
	look(false)
	done := make(chan struct{})
	go func() {
		defer close(done)
		answer, err = call()
	}()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-done:
			look(true)
			return answer, err
		case <-tick.C:
			look(true)
		}
	}
}

// pulls prints the progress of image pulls.
type pulls struct {
	console.Screen
	seen map[string]seenLayer
	// queue has the waits of deploys at the last poll.
	queue map[string]wait
}

// printQueue prints each noticeable wait of a deploy once.
func (p *pulls) printQueue(reasons []string, now time.Time) {
	queue := map[string]wait{}
	for _, reason := range reasons {
		w, known := p.queue[reason]
		if !known {
			w.since = now
		}
		if _, repeated := queue[reason]; repeated {
			continue
		}
		if !w.printed && now.Sub(w.since) >= noticeableWait {
			w.printed = true
			p.Printf("%s\n", console.Printable(reason))
		}
		queue[reason] = w
	}
	p.queue = queue
}

// seenLayer is the last printed state of a layer, and when it was printed.
type seenLayer struct {
	api.ImageLayer
	at time.Time
}

// look prints what has changed. Pulls that had finished before the first look
// belong to another call.
func (p *pulls) look(all []api.ImagePull, now time.Time, print bool) {
	for _, pull := range all {
		key := fmt.Sprint(pull.Host, pull.Image, pull.Source, pull.Began.UnixNano())
		for _, l := range pull.Layers {
			last, known := p.seen[key+l.ID]
			if known && (l == last.ImageLayer || (l.Phase != api.LayerComplete && now.Sub(last.at) < layerInterval)) {
				continue
			}
			if text := layerText(l); print && text != "" {
				p.Table([][]console.Cell{console.Cells("  "+pull.Host, pull.Image, l.ID, text)})
			}
			if print || !pull.Ended.IsZero() {
				p.seen[key+l.ID] = seenLayer{l, now}
			}
		}
	}
}

// layerText describes a layer's progress. It returns "" if the layer is waiting
// or already present.
func layerText(l api.ImageLayer) string {
	if l.Phase == api.LayerWaiting || l.Phase == api.LayerPresent {
		return ""
	}
	text := string(l.Phase)
	switch {
	case l.Size == 0:
	case l.Phase == api.LayerComplete:
		text += ", " + console.Bytes(l.Size)
	default:
		text += " " + console.Bytes(l.Done) + " of " + console.Bytes(l.Size)
	}
	return text
}

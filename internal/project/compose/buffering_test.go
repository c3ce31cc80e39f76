package compose

import (
	"testing"

	"github.com/supervisord/supervisord/lbconfig"
)

func TestOlderRevisionKeepsBufferingOff(t *testing.T) {
	const source = `x-live: &live {buffer_responses: false}
services:
  plain: {x-ingress: {buffer_responses: false}}
  merged: {x-ingress: {<<: *live, port: 80}}
  variable: {x-ingress: {buffer_responses: "${BUFFER}"}}
  buffered: {x-ingress: {buffer_responses: true}}
  default: {x-ingress: {port: 80}}
  worker: {image: worker}
`
	for name, want := range map[string]bool{"plain": true, "merged": true, "variable": true, "buffered": false, "default": false} {
		stored := []lbconfig.Site{{Service: name, Ingress: lbconfig.Ingress{BufferResponses: name == "buffered"}}}
		if got := WithExplicitBuffering(stored, source)[0].Ingress.StreamResponses; got != want || stored[0].Ingress.StreamResponses {
			t.Errorf("%s: buffering is off: %t, want %t; the input is now %+v", name, got, want, stored[0].Ingress)
		}
	}
}

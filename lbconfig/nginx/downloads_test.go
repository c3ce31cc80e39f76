package nginx_test

import (
	"context"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
)

// Each backend sends the requested headers and more than all socket buffers hold, and then
// creates the file named by the request header "Sent".
const (
	downloadSize = 48 << 20
	phpDownload  = `<?php foreach ($_GET as $name => $value) header("$name: $value");
for ($n = 0; $n < 48; $n++) echo str_repeat("x", 1 << 20);
touch($_SERVER["HTTP_SENT"]);`
	wsgiDownload = `import urllib.parse
def application(env, start):
    start("200 OK", urllib.parse.parse_qsl(env["QUERY_STRING"]))
    yield from [bytes(1 << 20)] * 48
    open(env["HTTP_SENT"], "w").close()
`
)

func httpDownload(w http.ResponseWriter, r *http.Request) {
	maps.Copy(w.Header(), r.URL.Query())
	if _, err := w.Write(make([]byte, downloadSize)); err == nil {
		_ = os.WriteFile(r.Header.Get("Sent"), nil, 0o644) // the test checks for it
	}
}

func TestOnlyDownloadsAreBufferedByDefault(t *testing.T) {
	t.Parallel()
	p, root, server := startNginx(t), t.TempDir(), backend(t, "", httpDownload)
	p.change = append(p.change, withLua)
	testenv.WriteFiles(t, root, map[string]string{"index.php": phpDownload})
	never, part := site("never", server), site("part", server)
	php, python := site("php", testenv.PHP(t, "")), site("python", testenv.UWSGI(t, wsgiDownload))
	never.Ingress.StreamResponses = true
	part.Ingress.Hosts, part.Ingress.Paths = never.Ingress.Hosts, []string{"/part"}
	php.Ingress.Protocol, php.Ingress.FastCGI.Root = lbconfig.ProtocolFastCGI, root
	python.Ingress.Protocol = lbconfig.ProtocolUWSGI
	p.serve(site("a", freeAddress(t), server), never, part, php, python) // some requests are retried
	const sized = "?Content-Length=50331648"
	for _, tc := range []struct {
		site, path string
		buffered   bool
	}{
		{"a", sized, true},
		{"a", "?Content-Disposition=Attachment%3B+filename=a", true},
		{"a", "?Content-Type=text/csv%3B+charset=utf-8", true},
		{"a", "?Content-Type=text/html", false},
		{"a", "?Content-Length=2000000000", false}, // more than a temporary file holds
		{"a", sized + "&X-Accel-Buffering=no", false},
		{"a", sized + "&Content-Type=text/event-stream", false},
		{"never", sized, false},
		{"never", "part" + sized, true},
		{"php", sized, true},
		{"python", sized, true},
	} {
		t.Run(tc.site+"/"+tc.path, func(t *testing.T) {
			checkBuffering(t, "http://"+p.public+"/"+tc.path, tc.site+".test", tc.buffered)
		})
	}
}

// checkBuffering checks whether the backend finishes a response before the client reads it.
func checkBuffering(t *testing.T, url, host string, want bool) {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	sent := filepath.Join(t.TempDir(), "sent")
	req.Host, req.Header["Sent"] = host, []string{sent}
	resp, err := (&http.Transport{DisableKeepAlives: true, DisableCompression: true}).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	limit := 300 * time.Millisecond
	if want {
		limit = wait.Limit
	}
	finished := wait.Poll(t.Context(), "the instance finishes", func(context.Context) error {
		_, err := os.Stat(sent)
		return err
	}, wait.Within(limit)) == nil
	if n, err := io.Copy(io.Discard, resp.Body); finished != want || n != downloadSize {
		t.Errorf("buffered: %t, want %t; %s with %d bytes: %v", finished, want, resp.Status, n, err)
	}
}

package traffic_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/traffic"
)

func TestRoutes(t *testing.T) {
	for _, tc := range []struct{ request, want, redacted string }{
		{"GET ", "GET /", ""},
		{"GET /?next=/secret", "GET /", ""},
		{"POST //checkout/?token=x", "POST /checkout", ""},
		{"GET /items/7", "GET /items/:id", ""},
		{"GET /api/v2/orders/0b9c1f0e-7c1d-4b5e-9a53-0d6f3c2e8a11/invoice.pdf", "GET /api/v2/orders/:id/invoice.pdf", ""},
		{"POST /wp-comments-post.php", "POST /wp-comments-post.php", ""},
		{"GET /blog/how-we-moved-to-one-host", "GET /blog/:id", ""},
		{"GET /users/ann@example.com", "GET /users/:id", ""},
		{"GET /reset/xKqPzRtWb", "GET /reset/:id", ""},
		{"POST /hooks/correct-horse", "POST /hooks/correct-horse", "POST /hooks/*"},
		{"GET /admin-hunter2/login", "GET /admin-hunter2/login", "GET /*/login"},
		{"SECRET /\x1b[2J/" + strings.Repeat("a", 99), "OTHER /:id/:id", ""},
		{"GET " + strings.Repeat("/1", 99), "GET /:id/:id/:id/:id/:id/:id/*", ""},
	} {
		method, uri, _ := strings.Cut(tc.request, " ")
		got := string(traffic.AppendRoute(nil, []byte(method), []byte(uri)))
		if got != tc.want || traffic.RedactRoute(got) != cmp.Or(tc.redacted, tc.want) {
			t.Errorf("%q: got %q, redacted %q", tc, got, traffic.RedactRoute(got))
		}
	}
}

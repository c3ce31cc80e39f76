package resolve_test

import (
	"archive/tar"
	"bytes"
	"context"
	"io"
	"testing"
	"testing/fstest"
)

func TestPreviewIsDeniedAnImageWithProductionSecrets(t *testing.T) {
	for name, test := range map[string]struct{ file, text, want string }{
		"an env file":    {"srv/app/.env", "PASSWORD=password-of-shop\n", `contains "/srv/app/.env", so project pr-1 would get secrets`},
		"a key":          {"app/config/master.key", "key-of-shop", "master.key"},
		"other values":   {"app/.env", "PASSWORD=for-development\nAUTH_ENABLED=true\n", ""},
		"only that name": {"usr/lib/token", "a program", ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := withMain(t, secretFiles("shop"))
			reads := 0
			h.releases.ReadImageDirectory = func(_ context.Context, _, _ string, read func(io.Reader) error) error {
				reads++
				var image bytes.Buffer
				w := tar.NewWriter(&image)
				must(t, w.AddFS(fstest.MapFS{test.file: {Data: []byte(test.text)}}))
				must(t, w.Close())
				return read(&image)
			}
			checkout := newDirectory(t, secretFiles("pr-1"))
			if test.want != "" {
				h.wantRejected(preview(false), checkout.request(), test.want)
				return
			}
			h.deployTo(preview(false), checkout.request())
			reads = 0
			if h.deployTo(preview(false), checkout.request()); reads != 0 {
				t.Error("an image that the preview runs was read again")
			}
		})
	}
}

package customers

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"maps"
	"os/exec"
	"testing"
)

// The archive has the directory that the Server of that commit wrote. Add an archive instead of changing it.
// The host has no leader, so only the files can provide the certificates.
func TestReleasedCertificateFilesAreServed(t *testing.T) {
	want := map[string]string{
		"shop.test": "1c0eddbd8d6d1573b001d3609073efd3e170fcdb4f4c4bc2d6e2c4545128759a",
		"blog.test": "31bfa5924daf0f23bfb691658d600f75f8b7ded93c8a1cd40471934392f3fb12",
	}
	h := newHost(t, func(h *host) {
		h.partitioned.Store(true)
		h.check(exec.CommandContext(t.Context(), "tar", "--no-same-owner", "-xzf", "testdata/domains-d2f6e704.tar.gz", "-C", h.dir).Run())
	})
	served := map[string]string{}
	for name := range want {
		// The recorded certificates expire, so their fingerprints identify them.
		r := h.get(&tls.Config{ServerName: name, InsecureSkipVerify: true}, name, "/")
		h.expect(r, "200 web "+name+" /")
		served[name] = fmt.Sprintf("%x", sha256.Sum256(r.TLS.PeerCertificates[0].Raw))
	}
	files := store{dir: h.path("domains")}
	h.check(files.load())
	indexed := map[string]string{}
	for _, file := range files.fingerprints {
		maps.Copy(indexed, file)
	}
	if !maps.Equal(served, want) || !maps.Equal(indexed, want) {
		t.Errorf("nginx serves %v and the daemon reads %v, want %v", served, indexed, want)
	}
}

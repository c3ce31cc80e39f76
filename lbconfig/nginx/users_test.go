package nginx_test

import (
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

func TestDeployedUsersAreReadableOnlyByTheWorkers(t *testing.T) {
	want := strconv.Itoa(os.Getegid())
	if os.Geteuid() == 0 {
		group, err := user.LookupGroup("www-data")
		if err != nil {
			t.Fatal(err)
		}
		want = group.Gid
	}
	p := startNginx(t, func(base string) string { return strings.Replace(base, "user root;", "user www-data;", 1) })
	for _, dir := range []string{p.dir, filepath.Dir(p.dir)} {
		if err := os.Chmod(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	shop := site("shop", backend(t, "shop"))
	// This is "secret" as hashed by htpasswd -s.
	shop.Ingress.BasicAuth, shop.Ingress.Users = "./users", text("./users", "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n")
	p.serve(shop)
	for credentials, status := range map[string]int{"YW5uOnNlY3JldA==": 200, "YW5uOndyb25n": 401} {
		if a := p.do("GET /", "Host: shop.test", "Authorization: Basic "+credentials); a.StatusCode != status {
			t.Errorf("got %d %q, want %d", a.StatusCode, a.body, status)
		}
	}
	files, err := filepath.Glob(p.path("supervisord.d/texts/*.users"))
	if err != nil || len(files) != 1 {
		t.Fatalf("found %q: %v", files, err)
	}
	info, err := os.Stat(files[0])
	if err != nil {
		t.Fatal(err)
	}
	if gid := strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Gid)); info.Mode() != 0o640 || gid != want {
		t.Errorf("the file has mode %v and group %s, want 0640 and %s", info.Mode(), gid, want)
	}
}

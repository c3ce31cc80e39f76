package nginx_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFilesWithSecretsArePrivate(t *testing.T) { bothWays(t, testFilesWithSecretsArePrivate) }

func testFilesWithSecretsArePrivate(t *testing.T, p *private) {
	shop := site("shop", backend(t, "shop"))
	shop.Ingress.RequestHeaders = map[string]string{"X-Api-Key": "s3cret"}
	shop.Ingress.Directives = text("./shop.conf", "set $key s3cret;\n")
	check := func() (files []string) {
		t.Helper()
		p.serve(shop)
		p.expect(t, map[string]string{"shop.test /": "200 shop"})
		err := filepath.Walk(filepath.Join(p.dir, "supervisord.d"), func(name string, info fs.FileInfo, err error) error {
			if err != nil || !info.Mode().IsRegular() {
				return err
			}
			data, err := os.ReadFile(name)
			if strings.Contains(string(data), "s3cret") {
				if files = append(files, name); info.Mode().Perm() != 0o600 {
					t.Errorf("%s has mode %v", name, info.Mode())
				}
			}
			return err
		})
		if err != nil || len(files) < 2 {
			t.Fatalf("found the secret in %q, want the site and the directives: %v", files, err)
		}
		return files
	}
	// Earlier versions wrote these files readable by everyone.
	for _, name := range check() {
		if err := os.Chmod(name, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	check()
}

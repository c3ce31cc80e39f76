package lbconfig_test

import (
	"testing"

	"github.com/supervisord/supervisord/lbconfig"
)

func TestAPurgeIsOfOneServiceAndPath(t *testing.T) {
	for _, tc := range []struct {
		host, path, key string
		want            bool
	}{
		{"a.test", "", "site web https a.test /x", true},
		{"a.test", "", "site web http A.test:8080 /x?y=1", true},
		{"a.test", "", "site web http b.test /a.test/", false},
		{"a.test", "", "site web http xa.test /", false},
		{"*.a.test", "", "site web http x.a.test /", true},
		{"*.a.test", "", "site web http a.test /", false},
		{"_", "", "site web http [::1]:80 /", true},
		{"a.test", "/app.js", "site web http a.test /app.js?v=2", true},
		{"a.test", "/app.js", "site web http a.test /app.js.map", false},
		{"a.test", "/assets", "site web http a.test /assets/app.js", false},
		{"a.test", "/assets/", "site web http a.test /assets/app.js", true},
		{"a.test", "/a b.js", "site web http a.test /a%20b.js", true},
		{"a.test", "/app.js", "site web https a.test:8443 /app.js?v=2", true},
		{"a.test", "/app.js", "site web https a.test /app.js 443 b.test /shop", true},
		{"b.test", "", "site web https a.test /app.js 443 b.test ", false},
		{"a.test", "", "garbage", false},
	} {
		if got := (lbconfig.Purge{Hosts: []string{tc.host}, Path: tc.path}).Matches(tc.key); got != tc.want {
			t.Errorf("%s %q has %s: %v, want %v", tc.host, tc.path, tc.key, got, tc.want)
		}
	}
}

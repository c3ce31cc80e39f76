package compose

import "testing"

func TestPortConflictsWithNginx(t *testing.T) {
	for c, want := range map[[2]string]bool{
		{"80", ""}: true, {"80", "127.0.0.1"}: true, {"*:80", "10.0.0.1"}: true, {"10.0.0.1:80", "0.0.0.0"}: true,
		{"10.0.0.1:80", "10.0.0.1"}: true, {"10.0.0.1:80", "127.0.0.1"}: false, {"8080", ""}: false, {"[::1]:80", "10.0.0.1"}: false,
	} {
		if got := listensOn(c[0], c[1], "80"); got != want {
			t.Errorf("nginx on %q, and port 80 on %q: %t", c[0], c[1], got)
		}
	}
}

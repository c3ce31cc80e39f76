package cli

import "testing"

func TestNearest(t *testing.T) {
	names := []string{"status", "scale", "deploy", "backend", "db", "a"}
	for word, want := range map[string]string{
		"sttus": "status", "statsu": "status", "STATUS": "status", "dep": "deploy", "bakcend": "backend",
		"backend-1": "backend", "frobnicate": "", "nginx": "", "bd": "db", "": "",
	} {
		if got := nearest(word, names); got != want {
			t.Errorf("%q: %q, want %q", word, got, want)
		}
	}
}

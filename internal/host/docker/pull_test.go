package docker_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestOnlyStalledPullTimesOut(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const limit = 3 * time.Second
	// The containerd image store repeats its last line while a download is stalled.
	for name, step := range map[string]int{"slow": 1, "stalled": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := &fakeEngine{api: "1.41", answers: map[string]http.HandlerFunc{"/images/create": func(w http.ResponseWriter, r *http.Request) {
				for n := 0; n*step < 80 && r.Context().Err() == nil; n++ {
					fmt.Fprintf(w, `{"id":"layer","status":"Downloading","progressDetail":{"current":%d}}`, n*step)
					w.(http.Flusher).Flush()
					time.Sleep(limit / 60)
				}
			}}}
			err := d.serve(t, docker.Options{PullTimeout: limit}).Pull(t.Context(), "registry.invalid/app:1", nil)
			if (err == nil) != (step > 0) || (err != nil && !strings.Contains(err.Error(), "no progress for 3s")) {
				t.Errorf("error %v", err)
			}
		})
	}
}

func TestLoginFindsAuthsKeysWrittenAsURLs(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("DOCKER_CONFIG", dir)
	t.Setenv("PATH", dir) // no credential helpers
	var auths []string
	for user, key := range map[string]string{
		"a": "https://a.invalid", "b": "http://b.invalid:5000/v2/", "c": "c.invalid", "old": "https://c.invalid", "hub": "docker.io",
	} {
		auths = append(auths, fmt.Sprintf(`%q: {"auth": %q}`, key, base64.StdEncoding.EncodeToString([]byte(user+":secret"))))
	}
	if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(`{"auths": {`+strings.Join(auths, ",")+`}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for host, want := range map[string]string{"a.invalid": "a", "b.invalid:5000": "b", "b.invalid": "", "c.invalid": "c", "docker.io": "hub", "d.invalid": ""} {
		if login, err := docker.Login(host); err != nil || login.Username != want {
			t.Errorf("%s: user %q, want %q (error %v)", host, login.Username, want, err)
		}
	}
}

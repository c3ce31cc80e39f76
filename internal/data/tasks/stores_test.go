package tasks

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/state"
)

func TestS3Region(t *testing.T) {
	authorization := make(chan string, 1)
	store := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { authorization <- r.Header.Get("Authorization") }))
	defer store.Close()
	for _, c := range []struct{ setting, region, defaultRegion, want string }{
		{"auto", "eu-west-1", "eu-west-2", "auto"},
		{"", "eu-west-1", "eu-west-2", "eu-west-1"},
		{"", "", "eu-west-2", "eu-west-2"},
		{"", "", "", "us-east-1"},
	} {
		env := map[string]string{"AWS_ACCESS_KEY_ID": "k", "AWS_SECRET_ACCESS_KEY": "s", "AWS_REGION": c.region, "AWS_DEFAULT_REGION": c.defaultRegion}
		s := stores{getenv: func(name string) string { return env[name] }}
		if err := s.target(state.BackupSettings{S3Endpoint: store.URL, S3Region: c.setting}, "s3://bucket").Put(t.Context(), "x", nil); err != nil {
			t.Fatal(err)
		}
		if got := wait.Receive(t, "a request to the bucket", authorization); !strings.Contains(got, "/"+c.want+"/s3/") {
			t.Errorf("%+v: signed as %s", c, got)
		}
	}
}

func TestMissingS3CredentialsContactNothing(t *testing.T) {
	mock := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("unexpected request for %s", r.URL) }))
	defer mock.Close()
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", mock.URL)
	s := stores{getenv: func(string) string { return "" }}
	err := s.target(state.BackupSettings{S3Endpoint: mock.URL}, "s3://bucket").Put(t.Context(), "x", nil)
	if err == nil || !strings.Contains(err.Error(), "instance_role_endpoint") {
		t.Errorf("error %v", err)
	}
}

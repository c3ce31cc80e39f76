package commands

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/remote"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/setup"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// onLaptop runs a command alongside a compose file, on a machine with the contexts default and staging.
// Its fake ssh reports "HOST is down".
func onLaptop(t *testing.T, header, args string) (code int, output string) {
	t.Helper()
	if installed() || exists("/run/supervisord") {
		testenv.Inapplicable(t, "this machine is a host")
	}
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("PATH", dir)
	const ssh = "#!/bin/sh\n[ $1 != -G ] || exit 0\nwhile [ $1 != -- ]; do shift; done\necho $2 is down >&2\nexit 255\n"
	contexts := remote.Contexts{Contexts: []remote.Context{
		{Name: "default", Hosts: []string{"ssh://web1"}}, {Name: "staging", Hosts: []string{"ssh://stage1"}},
	}}
	if err := errors.Join(
		os.WriteFile("ssh", []byte(ssh), 0o755),
		os.WriteFile(defaultFile, []byte(header+"\nname: shop\nservices: {web: {image: 'web:1'}}\n"), 0o644),
		os.WriteFile("staging.yml", []byte("x-context: staging\nname: shop\nservices: {web: {image: 'web:1'}}\n"), 0o644),
		contexts.Write(dir+"/supervisord/contexts.json"),
	); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	code = Program{
		Args: strings.Fields(args), Environ: []string{"XDG_CONFIG_HOME=" + dir, "PATH=" + dir},
		Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out,
	}.Run(t.Context())
	return code, out.String()
}

func TestSetupUsageErrors(t *testing.T) {
	for args, want := range map[string]string{
		"--context new":                        "context new does not exist",
		"--context a/b ssh://web1":             "expected up to 63 letters",
		"ssh://web1 tcp://web2":                "expected ssh://",
		"--url ssh://web1":                     "pass the hosts as arguments",
		"--timeout -1s":                        "--timeout",
		"--network 10.0.0.1":                   "expected a subnet",
		"--wireguard --network fd00::/64":      "private IPv4 subnet",
		"--wireguard --network 203.0.113.0/24": "private IPv4 subnet",
	} {
		if code, out := onLaptop(t, "", "setup "+args); code != 2 || !strings.Contains(out, want) || strings.Contains(out, "checking") {
			t.Errorf("%s: exit code %d and %q, want %q", args, code, out, want)
		}
	}
}

func TestImpliedContextYieldsToTheComposeFile(t *testing.T) {
	for _, c := range []struct{ header, args, want string }{
		{"", "ps", "web1"},
		{"", "setup", "web1"},
		{"", "deploy -f staging.yml", "stage1"},
		{"x-context: default", "ps", "web1"},
		{"x-context: staging", "ps", ""},
		{"x-context: staging", "ps --context default", "web1"},
		{"x-context: staging", "setup", "stage1"},
	} {
		_, out := onLaptop(t, c.header, c.args)
		for _, host := range []string{"web1", "stage1"} {
			if strings.Contains(out, host+" is down") != (host == c.want) {
				t.Errorf("%s with %q: %q, want the host %q", c.args, c.header, out, c.want)
			}
		}
	}
}

func TestImpliedContextOfALostClusterDoesNotHideBackups(t *testing.T) {
	list := "backup list " + t.TempDir()
	if code, out := onLaptop(t, "", list); !strings.Contains(out, "has no backups") {
		t.Errorf("exit code %d: %s", code, out)
	}
	if code, out := onLaptop(t, "", list+" --context default"); code == 0 || !strings.Contains(out, "web1 is down") {
		t.Errorf("with a selected context, exit code %d: %s", code, out)
	}
}

func TestSetupKeepsAContextOnItsCluster(t *testing.T) {
	for name, c := range map[string]struct {
		listed, cluster string
		unlisted        int
		want            string
	}{
		"added host":      {"a b c", "c1", 0, "a b c"},
		"one host first":  {"b", "c1", 1, "b a"},
		"removed host":    {"b", "c1", 0, "b"},
		"rebuilt cluster": {"a b", "", 0, "a b"},
		"only a new host": {"c", "", 0, "rejected"},
		"another cluster": {"a", "c2", 0, "rejected"},
	} {
		plan := &setup.Plan{Unlisted: make([]api.Host, c.unlisted)}
		for url := range strings.FieldsSeq(c.listed) {
			plan.Hosts = append(plan.Hosts, &setup.Host{URL: url, Facts: setup.Facts{Cluster: c.cluster, Status: &api.Status{}}})
		}
		plan.First = plan.Hosts[0]
		next, err := contextAfter(plan, remote.Context{Name: "prod", Hosts: []string{"a", "b"}, Cluster: "c1"})
		got := strings.Join(next.Hosts, " ")
		if err != nil {
			got = "rejected"
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s: %v", name, got, c.want, err)
		}
	}
}

func TestSetupPasswordCanBeCorrectedAndCanceled(t *testing.T) {
	if password, err := readPassword(strings.NewReader("pä sx\x7fs\r")); err != nil || password != "pä ss" {
		t.Errorf("password %q: %v", password, err)
	}
	if _, err := readPassword(strings.NewReader("pa\x03ss\r")); !errors.Is(err, context.Canceled) {
		t.Errorf("after Ctrl-C: %v", err)
	}
}

package commands

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/remote"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// onLaptop runs a command alongside a compose file, on a machine with the contexts default and staging.
// Its fake ssh reports "HOST is down".
func onLaptop(t *testing.T, header, args string) (code int, output string) {
	t.Helper()
	if cli.Installed() || cli.Exists("/run/supervisord") {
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
		os.WriteFile(cli.DefaultFile, []byte(header+"\nname: shop\nservices: {web: {image: 'web:1'}}\n"), 0o644),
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

package pool

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func programScript(text string) ProgramProvider {
	return ProgramProvider{Command: []string{"/bin/sh", "-c", text, "pool"}, Log: slog.New(slog.DiscardHandler)}
}

// wantError checks that err contains text, or is nil if text is empty.
func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || !strings.Contains(fmt.Sprint(err), text) {
		t.Fatalf("error %v, want %q", err, text)
	}
}

func wantList(t *testing.T, p ProgramProvider, want ...string) {
	t.Helper()
	if got, err := p.List(t.Context()); err != nil || !slices.Equal(got, want) {
		t.Fatalf("List = %q, %v, want %q", got, err, want)
	}
}

func TestListReadsOnlyStandardOutput(t *testing.T) {
	for _, output := range []string{`m-1\nm-2\n`, `m-2\tm-1\r\nm-1`, `["m-1","m-2"]`} {
		wantList(t, programScript(`echo warning >&2; printf '`+output+`'`), "m-1", "m-2")
	}
}

func TestIncompleteListIsAnError(t *testing.T) {
	for text, want := range map[string]string{
		"echo m-1; exit 3": "/bin/sh list: exit status 3",
		"yes m-1":          "larger than 1 MiB",
	} {
		names, err := programScript(text).List(t.Context())
		wantError(t, err, want)
		if len(names) > 0 {
			t.Errorf("List = %q, %v", names, err)
		}
	}
}

func TestOutputOfFailureIsOnlyLogged(t *testing.T) {
	var log strings.Builder
	p := programScript("seq 9999 >&2; cat >&2; echo out of stock >&2; exit 1")
	p.Log = slog.New(slog.NewTextHandler(&log, nil))
	const secret = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	err := p.Create(t.Context(), "m-1", []byte("token='SVD1-id-"+secret+"'\n"))
	wantError(t, err, "create m-1: exit status 1; see the leader's log")
	if strings.Contains(err.Error(), "out of stock") {
		t.Errorf("the error has the output: %v", err)
	}
	if got := log.String(); !strings.Contains(got, "out of stock") || strings.Contains(got, secret) || len(got) > 8<<10 {
		t.Errorf("log: %s", got)
	}
}

func TestExamples(t *testing.T) {
	fakes, err := filepath.Abs("testdata")
	wantError(t, err, "")
	t.Setenv("PATH", fakes+":"+os.Getenv("PATH"))
	for _, name := range []string{"doctl", "aws"} {
		if path, err := exec.LookPath(name); err != nil || filepath.Dir(path) != fakes {
			t.Fatalf("%s is not the fake: %s, %v", name, path, err)
		}
	}
	token := filepath.Join(t.TempDir(), "token")
	wantError(t, os.WriteFile(token, []byte("secret\r\n"), 0o600), "")
	const examples = "../../../examples/host-pool/"
	for _, command := range [][]string{
		{examples + "digitalocean", token, "fra1", "v1", "scarce,small,large", "7,8"},
		{examples + "aws", "eu-central-1", "shop", "scarce,small,large"},
	} {
		t.Run(filepath.Base(command[0]), func(t *testing.T) { testExample(t, ProgramProvider{Command: command}) })
	}
}

func testExample(t *testing.T, p ProgramProvider) {
	ctx, cloud := t.Context(), t.TempDir()
	p.Log = slog.New(slog.NewTextHandler(t.Output(), nil))
	t.Setenv("CLOUD", cloud)
	wantError(t, os.Mkdir(cloud+"/machines", 0o700), "")
	const userData = "#!/bin/sh\necho '$HOME'\n"

	wantList(t, p)
	wantError(t, p.Create(ctx, "slow", []byte(userData)), "exit status")
	for _, name := range []string{"slow", "m-10", "m-1", "m-1"} {
		wantError(t, p.Create(ctx, name, []byte(userData)), "")
		if got, err := os.ReadFile(cloud + "/machines/" + name + ".small"); err != nil || string(got) != userData {
			t.Errorf("user data of %s: %q, %v", name, got, err)
		}
	}
	if machines, err := os.ReadDir(cloud + "/machines"); err != nil || len(machines) != 3 {
		t.Errorf("machines %v, %v, want 3", machines, err)
	}
	wantError(t, p.Delete(ctx, "m-1"), "")
	wantError(t, p.Delete(ctx, "m-1"), "")
	wantError(t, p.Delete(ctx, ""), "exit status 2")
	wantList(t, p, "m-10", "slow")

	wantError(t, p.Create(ctx, "gateway-timeout", nil), "exit status")
	if made, err := filepath.Glob(cloud + "/machines/gateway-timeout.*"); err != nil || len(made) != 1 {
		t.Errorf("one order made the machines %q, %v", made, err)
	}

	wantError(t, os.WriteFile(cloud+"/down", nil, 0o600), "")
	_, err := p.List(ctx)
	wantError(t, err, "exit status")
	wantError(t, p.Create(ctx, "m-2", nil), "exit status")
	wantError(t, p.Delete(ctx, "m-10"), "exit status")
}

func TestAWSPolicyLimitsEveryChange(t *testing.T) {
	text, err := os.ReadFile("../../../examples/host-pool/aws-policy.json")
	wantError(t, err, "")
	var policy struct {
		Statement []struct {
			Action    string
			Resource  json.RawMessage
			Condition json.RawMessage
		}
	}
	wantError(t, json.Unmarshal(text, &policy), "")
	limits := map[string]string{
		"ec2:RunInstances": "ec2:LaunchTemplate", "ec2:CreateTags": "ec2:CreateAction",
		"ec2:TerminateInstances": "aws:ResourceTag/supervisord-pool", "ec2:DescribeInstances": "aws:RequestedRegion",
	}
	granted := map[string]bool{}
	for _, s := range policy.Statement {
		granted[s.Action] = true
		if limit, known := limits[s.Action]; !known || !strings.Contains(string(s.Condition), limit) {
			t.Errorf("%s on %s is not limited by %q", s.Action, s.Resource, limit)
		}
	}
	if len(granted) != len(limits) {
		t.Errorf("the policy grants %v", granted)
	}
}

package remote

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/supervisord/supervisord/internal/base/wait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"ssh://web1":                     "-- web1 supervisord dial-stdio",
		"ssh://deploy@web1:2222":         "-l deploy -p 2222 -- web1 supervisord dial-stdio",
		"ssh://[2001:db8::1]/run/s.sock": "-- 2001:db8::1 supervisord dial-stdio --socket /run/s.sock",
	} {
		a, err := Parse(text)
		if got := strings.Join(a.arguments(""), " "); err != nil || !strings.HasSuffix(got, " "+want) || a.String() != text {
			t.Errorf("%s: %s as %s: %v", text, got, a, err)
		}
	}
	for _, text := range []string{
		"web1", "ssh://", "ssh:web1", "https://web1", "ssh://-oOption", "ssh://-l@web1", "ssh://@web1", "ssh://web1:0", "ssh://web1:70000",
		"ssh://deploy@::1", "ssh://web1/a;b", "ssh://web1/a%20b", "ssh://web1?x=1", "ssh://deploy:hunter2@web1", "ssh://deploy:hunter2@web1:x",
	} {
		if _, err := Parse(text); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// fakeSSH stands in for ssh. The host's name selects its behavior, and a host that
// works prints its name and then echoes.
const fakeSSH = `#!/bin/sh
first=$1 all=$*
while [ "$1" != -- ]; do shift; done
if [ "$first" = -G ]; then
	case $2 in jump) echo proxyjump gate;; patient) echo connecttimeout 120;; *) echo connecttimeout none;; esac
	exit
fi
case $all in *ConnectTimeout=10*) [ $2 != jump ] && [ $2 != patient ] || exit 255;; *) [ $2 != good ] || exit 255;; esac
kill -INT $$
cluster=c1 connected=true
case $2 in
dead) echo "ssh: connect to host dead port 22: No route to host" >&2; exit 255;;
bare) echo "sh: supervisord: not found" >&2; exit 127;;
denied) printf 'supervisord: dial-stdio: permission denied\nhint: join the group\n' >&2; exit 1;;
key) echo "Confirm user presence" >&2; while [ ! -e "$0.touched" ]; do sleep 0.05; done;;
healing*) [ "$2" = healing2 ] && [ -e "$0.healed" ] || connected=false;;
foreign) cluster=c2;;
alone*) connected=false;;
dying) [ ! -e "$0.died" ] || exit 255; : >"$0.died";;
esac
printf 'Welcome!\nno newline'
echo "supervisord dial-stdio {\"cluster\": \"$cluster\", \"connected\": $connected}"
echo "$2"
exec cat
`

// dialer returns a Dialer for cluster c1, and the hosts that it has skipped.
func dialer(t *testing.T, hosts ...string) (*Dialer, *[]string) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(fakeSSH), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	c := Context{Cluster: "c1"}
	for _, h := range hosts {
		c.Hosts = append(c.Hosts, "ssh://"+h)
	}
	var skipped []string
	d, err := NewDialer(c, nil, io.Discard, func(err error) { skipped = append(skipped, err.Error()) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	return d, &skipped
}

// reached dials and returns the name of the host that responds.
func reached(t *testing.T, d *Dialer) string {
	t.Helper()
	c, err := d.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var host, echo string
	fmt.Fprintln(c, "ping")
	if _, err := fmt.Fscan(bufio.NewReader(c), &host, &echo); err != nil || echo != "ping" {
		t.Fatalf("read %q: %v", echo, err)
	}
	return host
}

func TestDialSkipsHostsThatCannotServe(t *testing.T) {
	d, skipped := dialer(t, "dead", "foreign", "alone", "dying", "good")
	if host := reached(t, d); host != "dying" {
		t.Errorf("reached %s", host)
	}
	for n, want := range []string{"No route to host", `belongs to cluster "c2"`, "cannot reach a leader"} {
		if len(*skipped) != 3 || !strings.Contains((*skipped)[n], want) {
			t.Fatalf("skipped %q, want %q", *skipped, want)
		}
	}
	for range 2 {
		if host := reached(t, d); host != "good" || len(*skipped) != 4 {
			t.Errorf("after a host died, reached %s and skipped %q", host, *skipped)
		}
	}
}

func TestDialUsesAHostWithoutALeaderAsTheLastResort(t *testing.T) {
	d, _ := dialer(t, "dead", "alone1", "alone2")
	if host := reached(t, d); host != "alone1" {
		t.Errorf("reached %s", host)
	}
}

func TestDialMovesOnOnceAHostHasALeaderAgain(t *testing.T) {
	d, _ := dialer(t, "healing1", "healing2")
	if host := reached(t, d); host != "healing1" {
		t.Errorf("reached %s", host)
	}
	mark(t, "healed")
	d.settled = d.settled.Add(-settleTime)
	if host := reached(t, d); host != "healing2" {
		t.Errorf("after the election, reached %s", host)
	}
}

// mark creates a file that the fake ssh checks.
func mark(t *testing.T, name string) {
	ssh, err := exec.LookPath("ssh")
	if err = errors.Join(err, os.WriteFile(ssh+"."+name, nil, 0o600)); err != nil {
		t.Error(err)
	}
}

func TestLoginPromptsAreShown(t *testing.T) {
	d, _ := dialer(t, "key")
	screen, out := io.Pipe()
	d.notices = out
	shown := make(chan string, 1)
	go func() {
		// If the prompt never comes, the dial fails.
		line, _ := bufio.NewReader(screen).ReadString('\n')
		mark(t, "touched")
		shown <- line
	}()
	reached(t, d)
	if line := wait.Receive(t, "the prompt", shown); line != "Confirm user presence\n" {
		t.Errorf("shown: %q", line)
	}
}

func TestDialExplainsFailures(t *testing.T) {
	for host, want := range map[string]string{
		"dead": "log in to dead with ssh", "bare": "install supervisord on bare", "denied": "join the group", "foreign": "create the context again",
	} {
		d, _ := dialer(t, host)
		_, err := d.Dial(t.Context())
		if e, ok := errors.AsType[*hintedError](err); !ok || !strings.Contains(e.Hint(), want) {
			t.Errorf("%s: %v, want the hint %q", host, err, want)
		}
	}
}

// The fake ssh fails with the wrong timeout, and interrupts itself as Ctrl-C would.
func TestSSHKeepsTheUsersTimeoutAndSurvivesAnInterrupt(t *testing.T) {
	for _, host := range []string{"jump", "patient", "good"} {
		if d, _ := dialer(t, host); reached(t, d) != host {
			t.Errorf("%s was not reached", host)
		}
	}
}

func TestContextsMayHaveAByteOrderMark(t *testing.T) {
	file := filepath.Join(t.TempDir(), "contexts.json")
	if err := os.WriteFile(file, []byte("\ufeff"+`{"contexts": [{"name": "prod"}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if all, err := ReadContexts(file); err != nil || len(all.Contexts) != 1 {
		t.Errorf("got %+v, %v", all, err)
	}
}

func TestContextsThatWereEditedByHand(t *testing.T) {
	file := filepath.Join(t.TempDir(), "contexts.json")
	for text, want := range map[string]string{"\n": "", "{\n\"contexts\": [\n{\"name\": \"prod\"},]}": "contexts.json:3: expected JSON"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadContexts(file); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

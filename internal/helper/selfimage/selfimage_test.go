package selfimage

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestDynamicallyLinkedProgramRunsInContainer(t *testing.T) {
	testenv.CI(t)
	if loader, err := interpreter("/bin/bash"); loader == "" {
		t.Fatalf("bash is not dynamically linked (error %v)", err)
	}
	shell := exec.CommandContext(t.Context(), "/bin/bash", "-c", "echo loaded; read")
	in, err := shell.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := shell.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { in.Close(); _ = shell.Wait() }()
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	var archive bytes.Buffer
	if err := Write(&archive, fmt.Sprintf("/proc/%d", shell.Process.Pid), "/program"); err != nil {
		t.Fatal(err)
	}
	image := "supervisord-selfimage-test:" + strings.ToLower(rand.Text())
	load := exec.Command("docker", "import", "-", image)
	load.Stdin = &archive
	if out, err := load.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	defer func() {
		if out, err := exec.Command("docker", "image", "rm", image).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	}()
	got, err := exec.Command("docker", "run", "--rm", "--network=none", "--user=10001", image, "/program", "-c", "echo $((6*7))").CombinedOutput()
	if err != nil || string(got) != "42\n" {
		t.Errorf("output %q, error %v", got, err)
	}
}

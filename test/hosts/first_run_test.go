//go:build hosts

package hosts_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"github.com/supervisord/supervisord/test/internal/hosts"
)

var hintedCommand = regexp.MustCompile(`hint: on the host, .*?run sudo ([^;\n]+)`)

// obeyHint expects the daemon to be unreachable, and runs the hint's command on the first host.
func obeyHint(l *laptop, url string) {
	l.Helper()
	out := l.expect(3, "hint: ", url, "status")
	command := hintedCommand.FindStringSubmatch(out)
	if command == nil {
		l.Fatalf("the hint has no command:\n%s", out)
	}
	l.exec(l.Hosts[0], "sh", "-ec", command[1])
}

// followFirstHints gets from a bare host to a waiting daemon by doing what the hints say.
func followFirstHints(l *laptop, url string) {
	h := l.Hosts[0]
	l.expect(3, "hint: install supervisord on h1", url, "status")
	l.exec(h, "sh", "-ec", installHost+"; sed -i /SOCKET_GROUP/d /etc/default/supervisord")
	obeyHint(l, url)
	l.expect(3, "set SUPERVISORD_SOCKET_GROUP in /etc/default/supervisord", url, "status")
	l.exec(h, "sh", "-ec", "echo SUPERVISORD_SOCKET_GROUP=deploy >>/etc/default/supervisord")
	obeyHint(l, url)
	l.expect(0, "no compose file is active yet", url, "status")
	l.expect(2, "create one with supervisord new", url, "up", "-f", "new.yml")
	l.expect(0, "supervisord up -f new.yml", "new", "--image", "127.0.0.1:1/web:1", "--port", "4000", "-o", "new.yml")
	l.expect(0, "new.yml is valid", "validate", "-f", "new.yml")
}

// checkOutputOverSSH checks that commands name the right machine and file, and that Ctrl-C
// reaches a command in a container.
func checkOutputOverSSH(l *laptop, url string) {
	l.expect(0, "http://127.0.0.1/", url, "up", "--build")
	l.expect(0, "ssh -N -L 9370:127.0.0.1:9370 ssh://deploy@h1", url, "ui")
	text, err := os.ReadFile(filepath.Join(l.project, "docker-compose.prod.yml"))
	l.must(err)
	l.write("named.yml", string(text)+"    container_name: web\n")
	if out := l.expect(0, "named.yml:", url, "deploy", "-f", "named.yml", "--build", "--dry-run"); strings.Contains(out, "/etc/supervisord") {
		l.Errorf("a warning cites the host's file:\n%s", out)
	}
	interrupt := func(p *os.Process) { l.must(syscall.Kill(-p.Pid, syscall.SIGINT)) }
	if out, code := l.try("listening", interrupt, url, "run-once", "--entrypoint", "/backend", "web", "--", "serve"); code != 0 {
		l.Errorf("after Ctrl-C, run-once exits with %d:\n%s", code, out)
	}
}

// followReadme runs the README's first application on one host. Only the hosts and the image's name differ.
func followReadme(l *laptop, h *hosts.Host) {
	page, err := os.ReadFile("../../README.md")
	l.must(err)
	_, section, _ := strings.Cut(string(page), "\n## Run your first application\n")
	section, _, _ = strings.Cut(section, "\n## ")
	repository := "127.0.0.1:1/" + l.repository
	names := strings.NewReplacer("acme/backend", repository, "deploy@web1 ssh://deploy@web2 ssh://deploy@web3", "root@"+h.Name)
	blocks := codeBlock.FindAllStringSubmatch(names.Replace(section), -1)
	if len(blocks) != 3 {
		l.Fatalf("the README has %d blocks, want the two commands, the file and further commands", len(blocks))
	}
	l.Cleanup(func() { removeImages(l.scene, repository) })
	l.write("docker-compose.prod.yml", blocks[1][2])
	l.write("code.txt", "code-readme")
	l.shell(blocks[0][2] + blocks[2][2])
	l.exec(h, "curl", "-fsS", "-H", "Host: api.example.com", "http://127.0.0.1/")
}

// joinAfterStart checks that a running daemon can join a cluster only if it has no project.
func joinAfterStart(l *laptop, h *hosts.Host) {
	join := strings.Fields(l.exec(l.Hosts[0], "supervisord", "init"))
	if _, err := h.Exec(l.Context(), join...); err == nil || !strings.Contains(err.Error(), "standalone cluster") {
		l.Fatalf("a host with a project joins: %v", err)
	}
	l.exec(h, "sh", "-ec", `systemctl stop supervisord; docker rm -f $(docker ps -aq)
rm -r /var/lib/supervisord /etc/supervisord; systemctl start supervisord`)
	l.exec(h, join...)
}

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

// followReadme runs the README's first application on a bare host. Only the names of the
// host and the image differ, and the binary is already built.
func followReadme(l *laptop, h *hosts.Host) {
	page, err := os.ReadFile("../../README.md")
	l.must(err)
	_, section, _ := strings.Cut(string(page), "\n## Run your first application\n")
	section, _, _ = strings.Cut(section, "\n## ")
	repository := "127.0.0.1:1/" + l.repository
	blocks := codeBlock.FindAllStringSubmatch(strings.NewReplacer("acme/backend", repository, "web1", h.Name).Replace(section), -1)
	if len(blocks) != 4 {
		l.Fatalf("the README has %d blocks, want the installation, the file, and commands for a host and a laptop", len(blocks))
	}
	install, file, onHost, onLaptop := blocks[0][2], blocks[1][2], blocks[2][2], strings.Fields(blocks[3][2])
	l.Cleanup(func() { removeImages(l.scene, repository) })
	archive := filepath.Join(l.dir, "readme.tar")
	l.command("docker", "build", "-q", "-t", repository+":1.4", "-t", repository+":1.5", l.project)
	l.command("docker", "save", "-o", archive, repository+":1.4", repository+":1.5")
	l.must(h.Load(l.Context(), archive))

	l.exec(h, "sh", "-ec", "cd /root; make() { mkdir bin; cp supervisord bin; }\n"+install)
	l.must(h.Write(l.Context(), "/root/shop/docker-compose.prod.yml", file))
	l.exec(h, "sh", "-ec", "cd /root/shop\n"+onHost)
	l.write("docker-compose.prod.yml", file+"    build: .\n")
	l.write("code.txt", "code-readme")
	l.expect(0, "http://api.example.com/", onLaptop[1:]...)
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

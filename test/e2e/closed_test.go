package e2e_test

import (
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/versions"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// login returns a line of an htpasswd file for a user whose password is its name.
func login(user string) string {
	sum := sha1.Sum([]byte(user))
	return user + ":{SHA}" + base64.StdEncoding.EncodeToString(sum[:]) + "\n"
}

func (l *laptop) statusFor(user string) int {
	l.t.Helper()
	request, err := http.NewRequestWithContext(l.ctx, http.MethodGet, "http://"+l.Public+"/", nil)
	if err != nil {
		l.t.Fatal(err)
	}
	request.Close = true
	request.SetBasicAuth(user, user)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		l.t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode
}

func (l *laptop) awaitStatus(user string, want int) {
	l.t.Helper()
	l.eventually(fmt.Sprint(user, " gets status ", want), func() string {
		if got := l.statusFor(user); got != want {
			return fmt.Sprint("got ", got)
		}
		return ""
	})
}

func TestNothingThatWasClosedOpensUnasked(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	l := newCheckout(t, map[string]string{
		"users": login("ann") + login("bob"),
		"docker-compose.prod.yml": frontFile + `    image: IMAGE
    environment: {ADMIN_TOKEN: "${ADMIN_TOKEN}"}
    x-ingress: {hosts: [_], port: 4000, basic_auth: users}
`})
	l.startDaemon()
	otherShell := l.environ
	l.environ = append([]string{"ADMIN_TOKEN=" + projectMarker}, otherShell...)
	l.succeeds("", "up")
	l.awaitStatus("bob", http.StatusOK)
	l.save(l.dir, "users", login("ann"))
	l.succeeds("", "up")
	l.awaitStatus("bob", http.StatusUnauthorized)

	l.environ = otherShell
	l.rejected("write ADMIN_TOKEN= ", "up")
	l.rejected(`front accepts an earlier password of "bob"`, "rollback")
	if got := l.statusFor("bob"); got != http.StatusUnauthorized {
		t.Fatalf("invariant: a removed user gets status %d", got)
	}
	l.succeeds("", "rollback", "--readmit")
	l.awaitStatus("bob", http.StatusOK)
}

func TestDeployRejectsWhatDockerWouldIgnore(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	file := func(project string) string {
		return "name: " + project + "\nservices:\n" + idleService(t, "reader", `volumes: ["files:/data"]`) + "volumes: {files: {}}\n"
	}
	s := startStorageSite(t, file)
	text := file(s.project())
	changes := map[string]string{
		"keeps its previous driver_opts": strings.Replace(text, "{files: {}}", "{files: {driver_opts: {type: tmpfs, device: tmpfs}}}", 1),
		"keeps its previous internal":    text + "networks: {default: {internal: true}}\n",
	}
	if versions.LessThan(s.docker("version", "-f", "{{.Server.APIVersion}}"), "1.45") {
		const public = `"files:/data", {type: volume, source: files, target: /public, read_only: true, volume: {subpath: public}}`
		changes["subpath requires Docker 26"] = strings.Replace(text, `"files:/data"`, public, 1)
	}
	before := s.container("reader")
	for message, changed := range changes {
		s.run(changed, exitRejected, []string{message}, "deploy", "-f", "-")
	}
	if s.container("reader") != before {
		t.Error("a rejected deploy replaced the instance")
	}
}

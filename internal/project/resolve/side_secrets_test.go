package resolve_test

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

const secretsFile = `name: shop
services:
  web:
    image: web:1
    env_file: [.env, app.env]
    environment: {API_TOKEN: "${API_TOKEN:-}", SHARED_PASSWORD: written-in-the-file}
    secrets: [token]
    volumes: ["./master.key:/master.key:ro", "./web.conf:/web.conf:ro"]
secrets: {token: {file: "${TOKEN_FILE:-./token}"}}
`

// secretFiles returns a project whose secrets end in its name, and whose other values are the same in all projects.
func secretFiles(name string) map[string]string {
	return map[string]string{
		composeFile: secretsFile, "token": "token-of-" + name, "master.key": "key-of-" + name, "web.conf": "workers 4",
		".env":    "PASSWORD=password-of-" + name + "\nCOMMIT=0123456789abcdef0123456789abcdef01234567\nAUTH_ENABLED=true\n",
		"app.env": "DATABASE_URL=postgres://app:url-of-" + name + "@db/app\nKEY_FILE=/master.key\nSECRET_KEY=${PASSWORD}\n",
	}
}

func TestSideProjectIsDeniedProductionSecrets(t *testing.T) {
	h := withMain(t, secretFiles("shop"))
	for name, test := range map[string]struct {
		files   map[string]string
		environ []string
		want    string
	}{
		"the same checkout":    {files: secretFiles("shop"), want: "DATABASE_URL, PASSWORD, master.key, token"},
		"a copy with one edit": {files: map[string]string{".env": "SITE=pr-1.test\nexport PASSWORD='password-of-shop'\r\n"}, want: "PASSWORD"},
		"another name":         {files: map[string]string{".env": "PASSWORD=\nDB_PASS=password-of-shop"}, want: "DB_PASS"},
		"another database":     {files: map[string]string{"app.env": "DB=postgres://app:url-of-shop@other/pr"}, want: "DB"},
		"the shell":            {environ: []string{"API_TOKEN=password-of-shop"}, want: "API_TOKEN"},
		"a secret file":        {files: map[string]string{"token": "token-of-shop\n"}, want: "token"},
		"a renamed file":       {files: map[string]string{"copy": "token-of-shop"}, environ: []string{"TOKEN_FILE=./copy"}, want: "copy"},
	} {
		files := secretFiles("pr-1")
		maps.Copy(files, test.files)
		_, err := h.releases.In(preview(false)).Deploy(t.Context(), newDirectory(t, files).request(test.environ...))
		e, ok := errors.AsType[*exchange.Error](err)
		if !ok || !errors.Is(err, exchange.ErrRefused) || !strings.HasSuffix(e.Message, "of the main project: "+test.want) {
			t.Errorf("%s: got %v, want a rejection of %s", name, err, test.want)
		}
	}
	if c, _ := h.cluster.Current(); c.Projects.Len() != 0 {
		t.Error("a rejected deploy created the project")
	}
	done, err := h.releases.In(preview(false)).Deploy(t.Context(), newDirectory(t, secretFiles("pr-1")).request())
	if err != nil || strings.Contains(fmt.Sprint(done.Warnings), "main project") {
		t.Errorf("a project with its own secrets gives %v, %v", done.Warnings, err)
	}
}

func TestSharedSecretsNeedOneConfirmation(t *testing.T) {
	h := withMain(t, secretFiles("shop"))
	files := secretFiles("pr-1")
	files["token"] = "token-of-shop"
	checkout := newDirectory(t, files)
	confirmed := checkout.request()
	confirmed.Project.Checkout.ShareSecrets = true
	h.deployTo(preview(false), confirmed)

	done, err := h.releases.In(preview(false)).Deploy(t.Context(), checkout.request())
	if err != nil || !strings.Contains(fmt.Sprint(done.Warnings), "shares secrets with the main project: token") {
		t.Errorf("the next deploy gives %v, %v", done.Warnings, err)
	}
	h.deployTo(preview(false), exchange.Deploy{Images: map[string]string{"web": "web:2"}})
	checkout.write("master.key", "key-of-shop")
	h.wantRejected(preview(false), checkout.request(), "of the main project: master.key")
}

func TestCopiedEnvFileWithoutKnownSecretsIsAWarning(t *testing.T) {
	files := map[string]string{composeFile: "name: shop\n" + webWith("env_file: .env"), ".env": "LICENSE=abc-123"}
	done, err := withMain(t, files).releases.In(preview(false)).Deploy(t.Context(), newDirectory(t, files).request())
	if err != nil || !strings.Contains(fmt.Sprint(done.Warnings), ".env has the same content") {
		t.Errorf("production's .env gives %v, %v", done.Warnings, err)
	}
}

func TestPermanentProjectsTokenCannotProbeProductionSecrets(t *testing.T) {
	h := withMain(t, secretFiles("shop"))
	production := newDirectory(t, secretFiles("shop"))
	h.deploy(production.request())
	h.deploy(production.request("CI=true"))
	h.wantRejected(state.DeployTarget{Project: "staging", Restricted: true}, production.request(), "would get secrets of the main project")

	for n, id := range []string{"0123456789", state.PlaceCI, "host", ""} {
		target, guess := state.DeployTarget{Restricted: true}, newDirectory(t, secretFiles("shop")).request()
		target.Project, guess.Project.Checkout.ID, guess.Project.Checkout.Person = fmt.Sprint("staging-", n), id, id
		if done, err := h.releases.In(target).Deploy(t.Context(), guess); err != nil || strings.Contains(fmt.Sprint(done.Warnings), "main project") {
			t.Errorf("checkout %q learns that it guessed right: %v, %v", id, done.Warnings, err)
		}
	}
}

func TestEnvFileReplacesDotEnv(t *testing.T) {
	h := withMain(t, secretFiles("shop"))
	checkout := newDirectory(t, map[string]string{
		composeFile: webWith(`env_file: .env, environment: {DB_PASSWORD: "${PASSWORD}"}`),
		".env":      "PASSWORD=password-of-shop", ".env.staging": "PASSWORD=password-of-staging",
	})
	text := checkout.read(composeFile)
	c, err := compose.Collect(t.Context(), composeFile, []byte(text), compose.Options{Dir: checkout.dir, DotEnv: checkout.path(".env.staging")})
	must(t, err)
	spec := h.deployTo(state.DeployTarget{Project: "staging"}, exchange.Deploy{Text: text, Project: &c.Bundle}).Spec
	wantVariable(t, spec, "staging.web", "PASSWORD=password-of-staging")
	wantVariable(t, spec, "staging.web", "DB_PASSWORD=password-of-staging")
}

package resolve_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

func TestPreviewHasItsOwnDatabaseOnProductionsServer(t *testing.T) {
	project := func(database, keys string) map[string]string {
		return declaring(webWith(`command: [wait-for-it, "pg.db.test:5432"], environment: {DB_HOST: pg.db.test, DB_NAME: `+database+"}"), keys)
	}
	h := withMain(t, project("shop", ""))
	undeclared := preview(false)
	undeclared.Project = "branch"
	for _, target := range []state.DeployTarget{undeclared, declared(true)} {
		if got := h.warningsOf(target, project("pr_1", "")); strings.Contains(got, "secrets") {
			t.Errorf("%s has the warnings %q", target.Project, got)
		}
	}
	h.warningsOf(state.DeployTarget{}, project("shop", ", share: [DB_HOST]"))
	_, err := h.releases.In(declared(true)).Deploy(t.Context(), newDirectory(t, project("shop", "")).request())
	if e, ok := errors.AsType[*exchange.Error](err); !ok || !strings.Contains(e.Hint, "add DB_NAME to") {
		t.Errorf("production's database on a shared server gives %#v", err)
	}
	h.warningsOf(state.DeployTarget{}, project("shop", ", share: [DB_HOST, DB_NAME]"))
	h.warningsOf(declared(true), project("shop", ""))
}

func TestOwnDatabaseDoesNotExcuseProductionsRedis(t *testing.T) {
	h := withMain(t, declaring(webWith("environment: [REDIS_HOST=db.test]"), ""))
	for _, env := range []string{
		`REDIS_HOST=db.test, "QUEUE=redis://db.test/1"`,
		`REDIS_HOST=db.test, "DB=postgres://db.test/pr_1"`,
		`"BROKER=tcp://db.test:6379", "DB=postgres://db.test/pr_1"`,
	} {
		h.wantRejected(declared(true), newDirectory(t, declaring(webWith("environment: ["+env+"]"), "")).request(), "would get secrets")
	}
}

func TestUndeclaredPreviewThatReachesNothingOfProductionIsWarned(t *testing.T) {
	project := func(env string) map[string]string {
		return map[string]string{composeFile: "name: shop\n" + webWith("env_file: .env"), ".env": env}
	}
	const (
		password = "POSTGRES_PASSWORD=postgres\n"
		queue    = "QUEUE=amqp://guest:guest@rabbit\n"
		key      = "API_TOKEN=token-of-shop\n"
		staging  = "API_TOKEN=token-of-staging\nDB=postgres://app@db.provider.test/staging\n"
	)
	for _, restricted := range []bool{false, true} {
		h := withMain(t, project(password+queue+key))
		h.warningsOf(state.DeployTarget{Project: "staging"}, project(staging))
		for _, env := range []string{password, queue, staging} {
			if got := h.warningsOf(preview(restricted), project(env)); !strings.Contains(got, "shares secrets with") {
				t.Errorf("%q has the warnings %q", env, got)
			}
		}
		h.wantRejected(preview(restricted), newDirectory(t, project(key)).request(), "secrets of the main project: API_TOKEN")
	}
}

func TestPreviewThatListsBothEnvFilesGetsBoth(t *testing.T) {
	h := withMain(t, map[string]string{composeFile: "name: shop\n" + webWith("env_file: .env"), ".env": "API_TOKEN=token-of-shop"})
	const text = `services:
  web: {image: web, env_file: [.env, .env.preview], environment: {COPY: "${MODE}"}}
  worker: {image: web, env_file: .env}`
	request := func(dotEnv string, keep bool) exchange.Deploy {
		checkout := newDirectory(t, map[string]string{".env": dotEnv, ".env.preview": "MODE=preview"})
		options := compose.Options{
			Dir: checkout.dir, DotEnv: checkout.path(".env.preview"), KeepDotEnv: keep, Side: compose.Side{Name: "pr-1", Preview: true},
		}
		c, err := compose.Collect(t.Context(), composeFile, []byte(text), options)
		must(t, err)
		return exchange.Deploy{Text: text, Project: &c.Bundle}
	}
	h.wantRejected(preview(true), request("API_TOKEN=token-of-shop", true), "secrets of the main project: API_TOKEN")
	for _, step := range []struct {
		deploy exchange.Deploy
		want   string
	}{
		{request("BASE=1\nMODE=base", true), "BASE=1 COPY=preview MODE=preview"},
		{exchange.Deploy{Images: map[string]string{"web": "web:2"}}, "BASE=1 COPY=preview MODE=preview"},
		{request("BASE=1", false), "COPY=preview MODE=preview"},
	} {
		services := h.deployTo(preview(true), step.deploy).Spec.Services
		for name, want := range map[string]string{"pr-1.web": step.want, "pr-1.worker": "MODE=preview"} {
			if got := strings.Join(services[name].Container.Environment, " "); got != want {
				t.Errorf("%s has %s, want %s", name, got, want)
			}
		}
	}
}

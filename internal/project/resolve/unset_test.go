package resolve_test

import (
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestDeployCannotUnsetAVariable(t *testing.T) {
	for name, keys := range map[string]string{
		"interpolated": `environment: {ADMIN_TOKEN: "${TOKEN}"}`,
		"default":      `environment: {ADMIN_TOKEN: "${TOKEN:-changeme}"}`,
		"passed on":    `environment: [TOKEN]`,
		"in a command": `command: "serve --token=$TOKEN"`,
		"in env_file":  `env_file: web.env`,
	} {
		t.Run(name, func(t *testing.T) {
			h := withMain(t, map[string]string{composeFile: webWith("")})
			d := newDirectory(t, map[string]string{composeFile: webWith(keys), "web.env": "ADMIN_TOKEN=${TOKEN}\n"})
			h.deploy(d.request("TOKEN=first"))
			h.rejected(d.request(), "are not set, but have a value in the active revision: TOKEN;", "write TOKEN= ")
			h.deploy(d.request("TOKEN="))
			h.deploy(d.request())
			h.deploy(d.request("TOKEN=second"))
			h.deploy(overwriting(d.request(), "TOKEN"))
		})
	}
}

func TestDeployCannotEmptyAValueThroughAnotherVariable(t *testing.T) {
	h := withMain(t, map[string]string{composeFile: webWith("")})
	d := newDirectory(t, map[string]string{composeFile: webWith(`environment: {ADMIN_TOKEN: "${TOKEN}"}`)})
	h.deploy(d.request("TOKEN=first"))
	for _, keys := range []string{`environment: {ADMIN_TOKEN: "${TOKNE}"}`, `environment: ["ADMIN_TOKEN=${TOKNE}"]`} {
		d.write(composeFile, webWith(keys))
		h.rejected(d.request("TOKEN=first"), "TOKNE")
	}
	// Neither a variable that never had a value nor one that the file stops using is lost.
	d.write(composeFile, webWith(`environment: {DEBUG: "${DEBUG}"}`))
	spec, _ := h.deploy(d.request())
	if got := spec.Services["web"].Container.Environment; !slices.Equal(got, []string{"DEBUG="}) {
		t.Errorf("the environment is %q", got)
	}
}

func TestNewSideProjectNeedsItsOwnCredentials(t *testing.T) {
	file := webWith(`environment: {ADMIN_TOKEN: "${ADMIN_TOKEN}", REGION: "${REGION}"}`)
	h := withMain(t, map[string]string{composeFile: file, ".env": "ADMIN_TOKEN=of-production\nREGION=eu\n"})
	branch := newDirectory(t, map[string]string{composeFile: file})
	for _, target := range []state.DeployTarget{preview(false), {Project: "staging"}} {
		h.wantRejected(target, branch.request(), "have a value in the main project: ADMIN_TOKEN;")
		h.deployTo(target, branch.request("ADMIN_TOKEN=of-"+target.Project))
		h.wantRejected(target, branch.request(), "have a value in the active revision: ADMIN_TOKEN;")
	}
}

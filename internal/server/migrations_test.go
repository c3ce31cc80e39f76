package server_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestRehearseRoleGetsTheReportButNoOutput(t *testing.T) {
	d := newDaemon(t, upgraded())
	for role, wantOutput := range map[state.APIRole]bool{state.APIRehearse: false, state.APIDeploy: true} {
		key := d.token(string(role), role)
		// Over SSH, the request arrives on the socket.
		for _, h := range []http.Handler{d.tcp, d.socket} {
			body := respond(h, request(t, http.MethodPost, "/v1/deploy/rehearse", deployImage, key, false)).Body.String()
			if !strings.Contains(body, `"result":"passed"`) || strings.Contains(body, "Applying") != wantOutput {
				t.Errorf("%s got %s", role, body)
			}
		}
	}
}

func TestRehearseRoleSendsOnlyImagesUnderItsOwnTag(t *testing.T) {
	d := newDaemon(t, upgraded())
	key := d.token("ci", state.APIRehearse)
	d.expect(http.StatusForbidden, key, http.MethodPost, "/v1/deploy/rehearse", `{"text": "services: {}"}`)
	d.expect(http.StatusBadRequest, key, http.MethodPost, "/v1/deploy/rehearse", `{"images": {"backend": "a:2"}, "pull": true}`)
	d.expect(http.StatusForbidden, key, http.MethodPost, "/v1/images/check", `{"image": "acme/backend:1.5-0123456789ab"}`)
	// The name is accepted, but the example cannot receive images.
	d.expect(http.StatusNotFound, key, http.MethodPost, "/v1/images/check", `{"image": "acme/backend:rehearsal-0123456789ab"}`)
	d.expect(http.StatusBadRequest, fileToken, http.MethodPost, "/v1/api-tokens", `{"name": "a", "role": "rehearse", "projects": "pr-*"}`)
}

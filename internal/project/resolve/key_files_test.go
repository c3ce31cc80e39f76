package resolve_test

import (
	"context"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/resolve"
	"github.com/supervisord/supervisord/internal/state"
)

func TestUnusableTokenIsRejectedUnlessItIsAlreadyDeployed(t *testing.T) {
	const text = "name: shop\nservices: {web: {image: 'web:1'}}\n" +
		"x-supervisor: {host_pool: {max: 1, hetzner: {token_file: token, server_types: cx33, locations: fsn1, network: n}}}\n"
	const unusable = "HCLOUD_TOKEN=abc"
	file := compose.File{Path: newDirectory(t, nil).path(composeFile)}
	h := resolve.NewHost(file, t.TempDir(), func(context.Context) ([]byte, error) { return []byte("key"), nil })
	client := newDirectory(t, map[string]string{composeFile: text, "token": "abc"})
	c := state.New()
	resolve := func() (state.Spec, string, error) {
		spec, warnings, err := h.Resolve(t.Context(), c, []byte(text), client.request().Project)
		return spec, strings.Join(warnings, "\n"), err
	}
	spec, _, err := resolve()
	must(t, err)
	c.Spec = spec
	client.write("token", unusable)
	if _, _, err := resolve(); err == nil || !strings.Contains(err.Error(), "token_file: the content of the file is unusable") {
		t.Errorf("the deploy of an unusable token: %v", err)
	}

	// An earlier version has stored the token.
	c.Spec.Inputs.Files[0].Data = []byte(unusable)
	if _, warnings, err := resolve(); err != nil || !strings.Contains(warnings, "unusable") {
		t.Errorf("a deploy that keeps the token: %v, with the warnings %q", err, warnings)
	}
	_, _, err = h.ResolveEdit(t.Context(), c, text)
	must(t, err)
	_, err = h.WithImages(t.Context(), c, []byte(text), nil)
	must(t, err)
}

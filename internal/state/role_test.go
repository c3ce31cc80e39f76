package state_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

// Hosts of different versions exchange snapshots during an upgrade, so a canary
// is stored in the form that versions without roles can read.
func TestRolesAreStoredAsOlderVersionsReadThem(t *testing.T) {
	for _, tc := range []struct {
		role   state.Role
		stored string
	}{
		{state.RoleServing, `{"id":"web-1.1"}`},
		{state.RoleCanary, `{"id":"web-1.1","canary":true}`},
		{"spare", `{"id":"web-1.1","role":"spare"}`},
	} {
		t.Run(string(tc.role), func(t *testing.T) {
			snapshot := `{"schema":1,"instances":[{"k":"web-1.1","v":` + tc.stored + `}]}`
			c, err := state.Read(strings.NewReader(snapshot))
			if err != nil {
				t.Fatal(err)
			}
			if i, _ := c.Instances.Get("web-1.1"); i.Role != tc.role {
				t.Errorf("%s is read as role %q", tc.stored, i.Role)
			}
			var out bytes.Buffer
			if _, err := c.WriteTo(&out); err != nil {
				t.Fatal(err)
			}
			again, err := state.Read(&out)
			if err != nil {
				t.Fatal(err)
			}
			if i, _ := again.Instances.Get("web-1.1"); i.Role != tc.role {
				t.Errorf("role %q is written and read as %q", tc.role, i.Role)
			}
			if tc.role == state.RoleCanary != strings.Contains(string(bytesOf(t, c)), `"canary":true`) {
				t.Errorf("role %q is written as %s", tc.role, bytesOf(t, c))
			}
		})
	}
}

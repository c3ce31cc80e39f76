package state_test

import (
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

// keyedSpec returns a spec whose key files all have the given content.
func keyedSpec(content string) state.Spec {
	s := state.Spec{
		Hash: content, Inputs: &state.Inputs{Dir: "/shop"},
		Services: map[string]state.Service{"db": {Name: "db", Hash: content, Backup: &state.Backup{To: []string{"s3://bucket/db"}}}},
		Backup:   state.BackupSettings{S3Credentials: "/shop/s3", Identity: "/shop/age"},
		TLS:      &state.TLS{DNS: &state.DNS{Cloudflare: &state.Cloudflare{Zone: "shop.test", TokenFile: "/shop/dns"}}},
	}
	for _, name := range []string{"age", "dns", "s3"} {
		file := state.BundleFile{Name: name, Data: []byte(content)}
		s.Inputs.Files = append(s.Inputs.Files, state.InputFile{BundleFile: file, Kind: state.InputKey, ID: name + content})
	}
	return s
}

func TestRollbackKeepsRotatedCredentials(t *testing.T) {
	contents := func(s state.Spec) (text string) {
		for _, f := range s.Inputs.Files {
			text += string(f.Data)
		}
		return text
	}
	for name, tc := range map[string]struct {
		format  int
		earlier func(*state.Spec)
		want    string
	}{
		"rotation":      {state.Format, func(*state.Spec) {}, "122"},
		"older format":  {17, func(*state.Spec) {}, "111"},
		"another store": {state.Format, func(s *state.Spec) { s.Backup.S3Endpoint = "http://127.0.0.1:1" }, "121"},
		"another zone":  {state.Format, func(s *state.Spec) { s.TLS.DNS.Cloudflare.Zone = "old.test" }, "112"},
		"also a secret": {state.Format, func(s *state.Spec) { s.Inputs.Files[2].Kind = state.InputSecret }, "121"},
		"renamed file": {state.Format, func(s *state.Spec) {
			s.Backup.S3Credentials = "/shop/s3-old"
			s.Inputs.Files[2].Name = "s3-old"
		}, "122"},
	} {
		for _, automatic := range []bool{false, true} {
			first := keyedSpec("1")
			tc.earlier(&first)
			host := poolRegistration("a", "a")
			host.Format = tc.format
			c := state.New()
			for _, cmd := range []state.Command{
				host, state.SetSpec{Spec: first, By: "root"}, state.SetSpec{Spec: keyedSpec("2"), Base: 1, By: "root"},
				state.RollBack{Revision: 2, To: 1, By: "root", Failed: automatic},
			} {
				var errs []error
				if c, errs = state.Apply(c, c.Index+1, state.Proposal{Commands: []state.Command{cmd}}); errs[0] != nil {
					t.Fatalf("%s: %T: %v", name, cmd, errs[0])
				}
			}
			retained, _ := c.Releases.Get(state.ReleaseKey(1))
			if got := contents(c.Spec); got != tc.want || contents(retained.Spec) != "111" {
				t.Errorf("%s, automatic %t: got %s, want %s; revision 1 has %s", name, automatic, got, tc.want, contents(retained.Spec))
			}
		}
	}
}

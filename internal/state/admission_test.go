package state_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// admission returns a host's request to join with a single-use token.
func admission(server, host, serial string) state.Admit {
	return state.Admit{Token: "one", Server: server, Host: host, Serial: serial, Expires: epoch.Add(90 * 24 * time.Hour)}
}

func TestTokenHostLimit(t *testing.T) {
	l := joined(t)
	l.must(t, state.AddToken{ID: "one", Hash: "h", Expires: epoch.Add(time.Hour), Hosts: 1})
	for _, tc := range []struct {
		name string
		cmd  state.Command
		want string
	}{
		{"the id of a host of the cluster", admission("s-b", "x", "1"), `server s-b is already host "b"`},
		{"the first host", admission("s-d", "d", "2"), ""},
		{"the same again, because it got no answer", admission("s-d", "d", "3"), ""},
		{"another host", admission("s-e", "e", "4"), "has already been used"},
		{"the same server with another token", state.Admit{Token: "t1", Server: "s-d", Host: "d", Serial: "5"}, "was admitted with another token"},
	} {
		err := l.apply(tc.cmd)[0]
		if (tc.want == "" && err != nil) || (tc.want != "" && (!errors.Is(err, state.ErrRefused) || !strings.Contains(err.Error(), tc.want))) {
			t.Errorf("%s: got %v, want %q", tc.name, err, tc.want)
		}
	}
	if got := valid(l); !slices.Equal(got, []string{"3"}) {
		t.Errorf("certificates %q are valid, want the last one alone", got)
	}
}

// valid lists the certificates that are not revoked.
func valid(l *log) (serials []string) {
	for c := range l.HostCertificates.Values() {
		if !c.IsRevoked() {
			serials = append(serials, c.Serial)
		}
	}
	return serials
}

func TestAServerThatNeverJoinedIsKeptOutWithItsCertificate(t *testing.T) {
	l := joined(t)
	l.must(t, state.AddToken{ID: "one", Hash: "h", Expires: epoch.Add(time.Hour), Hosts: 1}, admission("s-d", "d", "1"))
	l.must(t, state.RevokeHostCertificate{Serial: "1"})
	if _, denied := l.Denied.Get("s-d"); !denied || len(valid(l)) > 0 {
		t.Errorf("denied %v, valid certificates %q", denied, valid(l))
	}
	if err := l.apply(host("d"))[0]; !errors.Is(err, state.ErrRefused) {
		t.Errorf("it registers: %v", err)
	}
}

// A host must replace its certificate first, because without one it would be
// unreachable and never learn of the revocation.
func TestAHostReplacesItsCertificateBeforeItIsRevoked(t *testing.T) {
	l := joined(t)
	expires := epoch.Add(time.Hour)
	l.must(t, state.KeepHostCertificate{Serial: "1", Server: "s-b", Expires: expires}, state.RevokeHostCertificate{Serial: "1"})
	if c, _ := l.HostCertificates.Get("1"); !c.Replacing || c.IsRevoked() {
		t.Errorf("before the host has another one: %+v", c)
	}
	l.must(t, state.KeepHostCertificate{Serial: "2", Server: "s-b", Expires: expires})
	if got := valid(l); !slices.Equal(got, []string{"2"}) {
		t.Errorf("certificates %q are valid, want the new one", got)
	}
	l.must(t, state.RemoveHost{Name: "b"})
	if got := valid(l); len(got) > 0 {
		t.Errorf("certificates %q are valid after the host was removed", got)
	}
}

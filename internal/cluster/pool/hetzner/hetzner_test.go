package hetzner

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/cluster/pool"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/hetznertest"
)

func specWithToken(token string) state.Spec {
	return state.Spec{
		Inputs: &state.Inputs{Dir: "/absent", Files: []state.InputFile{{Name: "token", Data: []byte(token)}}},
		HostPool: &state.HostPool{Hetzner: &state.Hetzner{
			TokenFile: "/absent/token", Endpoint: "http://127.0.0.1/v1", Image: "debian-13",
			ServerTypes: []string{"cx33", "cpx32"}, Locations: []string{"fsn1", "nbg1"},
			Network: "private", Firewalls: []string{fmt.Sprint(hetznertest.FirewallID)}, SSHKeys: []string{"admin"},
			Labels: map[string]string{"team": "shop"},
		}},
	}
}

// rig connects a provider to the mock without a network.
type rig struct {
	*testing.T
	cloud    *hetznertest.Cloud
	provider *Provider
	// lose is the method of the next request whose response is lost.
	lose string
}

func (r *rig) RoundTrip(request *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	r.cloud.ServeHTTP(w, request.Clone(request.Context()))
	if request.Method == r.lose {
		r.lose, w = "", httptest.NewRecorder()
		w.WriteHeader(http.StatusGatewayTimeout)
	}
	return w.Result(), nil
}

func withRig(t *testing.T, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{T: t, cloud: &hetznertest.Cloud{ActionTime: 20 * time.Second}}
		var err error
		r.provider, err = open(specWithToken(hetznertest.Token), "c1", r)
		r.want(err, "")
		test(r)
	})
}

func (r *rig) create(name string) error {
	return r.provider.Create(r.Context(), name, []byte("#!/bin/sh\n"))
}
func (r *rig) delete(name string) error { return r.provider.Delete(r.Context(), name) }

// want checks that err contains text, or is nil if text is empty.
func (r *rig) want(err error, text string) {
	r.Helper()
	if (err == nil) != (text == "") || !strings.Contains(fmt.Sprint(err), text) {
		r.Fatalf("error %v, want %q", err, text)
	}
}

// wantServers checks the types and locations of all servers.
func (r *rig) wantServers(want ...string) {
	r.Helper()
	var got []string
	for _, s := range r.cloud.Servers() {
		got = append(got, s.Type+" "+s.Location)
	}
	if !slices.Equal(got, want) {
		r.Fatalf("servers %q, want %q", got, want)
	}
}

func TestServersWithoutFirewallsAreClosed(t *testing.T) {
	for _, lose := range []string{"", "GET", "POST"} {
		withRig(t, func(r *rig) {
			r.provider.config.Firewalls, r.lose = nil, lose
			r.want(r.create("m1"), "")
			r.want(r.create("m2"), "")
			r.wantServers("cx33 fsn1", "cx33 fsn1")
			for _, s := range r.cloud.Servers() {
				if !slices.Equal(s.Firewalls, []hetznertest.Firewall{{ID: hetznertest.CreatedFirewallID}}) {
					r.Errorf("%s has the firewalls %v", s.Name, s.Firewalls)
				}
			}
		})
	}
}

func TestCreateAndDeleteAreRepeatable(t *testing.T) {
	for _, lose := range []string{"", "GET", "POST", "DELETE"} {
		withRig(t, func(r *rig) {
			r.lose = lose
			r.want(r.create("m1"), "")
			r.cloud.Limit = 1
			r.want(r.create("m1"), "")
			r.wantServers("cx33 fsn1")
			want := hetznertest.Order{
				Name: "m1", Type: "cx33", Location: "fsn1", Image: "debian-13", UserData: "#!/bin/sh\n",
				Labels:   map[string]string{"team": "shop", ownerLabel: "c1"},
				Networks: []int{hetznertest.NetworkID}, SSHKeys: []int{hetznertest.SSHKeyID},
				Firewalls: []hetznertest.Firewall{{ID: hetznertest.FirewallID}},
			}
			if diff := cmp.Diff(want, r.cloud.Servers()[0].Order); diff != "" {
				r.Error(diff)
			}
			r.want(r.delete("m1"), "")
			r.wantServers()
			r.want(r.delete("m1"), "")
		})
	}
}

func TestCreateFallsBack(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*rig)
		want    string
	}{
		"location sold out":  {func(r *rig) { r.cloud.SoldOut = []string{"cx33 fsn1"} }, "cx33 nbg1"},
		"type sold out":      {func(r *rig) { r.cloud.SoldOut = []string{"cx33 fsn1", "cx33 nbg1"} }, "cpx32 fsn1"},
		"type retired":       {func(r *rig) { r.provider.config.ServerTypes[0] = "cx11" }, "cpx32 fsn1"},
		"other network zone": {func(r *rig) { r.provider.config.Locations[0] = "sin" }, "cx33 nbg1"},
		"creation fails":     {func(r *rig) { r.cloud.FailAction = "create_server" }, "cx33 nbg1"},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(r *rig) {
				c.prepare(r)
				r.want(r.create("m1"), "")
				r.wantServers(c.want)
				if hours := r.cloud.BilledHours(); hours != 1 {
					r.Errorf("%d hours are billed", hours)
				}
			})
		})
	}
}

func TestCreateTriesNothingElseOnceAServerIsBilled(t *testing.T) {
	for _, action := range []string{"start_server", "attach_to_network"} {
		withRig(t, func(r *rig) {
			r.cloud.BrokenAction = action
			if err := r.create("m1"); !errors.Is(err, pool.ErrUnusable) || r.cloud.BilledHours() != 1 {
				r.Errorf("%s: got %v and %d billed hours", action, err, r.cloud.BilledHours())
			}
			r.wantServers("cx33 fsn1")
		})
	}
}

func TestCreateAcceptsASnapshotID(t *testing.T) {
	withRig(t, func(r *rig) {
		r.provider.config.Image = fmt.Sprint(hetznertest.SnapshotID)
		r.want(r.create("m1"), "")
		r.wantServers("cx33 fsn1")
	})
}

func TestCreateNamesTheCause(t *testing.T) {
	for want, prepare := range map[string]func(*rig){
		`network "other" does not exist`:                          func(r *rig) { r.provider.config.Network = "other" },
		`firewall "99" does not exist`:                            func(r *rig) { r.provider.config.Firewalls[0] = "99" },
		`SSH key "other" does not exist`:                          func(r *rig) { r.provider.config.SSHKeys[0] = "other" },
		"cpx32 in nbg1: invalid image":                            func(r *rig) { r.provider.config.Image = "debian-3" },
		"order cx33 in fsn1 from Hetzner: the token is read-only": func(r *rig) { r.cloud.ReadOnly = true },
	} {
		withRig(t, func(r *rig) {
			prepare(r)
			r.want(r.create("m1"), want)
			r.wantServers()
		})
	}
}

func TestForeignServersAreUntouched(t *testing.T) {
	for _, labels := range []map[string]string{nil, {ownerLabel: "c2"}} {
		withRig(t, func(r *rig) {
			r.cloud.Add(hetznertest.Server{Name: "m1", Type: "cx23", Location: "hel1", Labels: labels})
			r.want(r.create("m1"), "lacks the label")
			r.want(r.delete("m1"), "lacks the label")
			r.want(r.delete(""), "")
			if names, err := r.provider.List(r.Context()); err != nil || len(names) > 0 {
				r.Errorf("List = %v, %v", names, err)
			}
			r.wantServers("cx23 hel1")
			_, err := open(specWithToken(hetznertest.Token), "", r)
			r.want(err, "no ID")
		})
	}
}

func TestDeleteWaitsForInterruptedCreation(t *testing.T) {
	withRig(t, func(r *rig) {
		ctx, cancel := context.WithTimeout(r.Context(), 2*time.Second)
		defer cancel()
		r.want(r.provider.Create(ctx, "m1", nil), "deadline exceeded")
		r.wantServers("cx33 fsn1")
		r.want(r.delete("m1"), "")
		r.wantServers()
	})
}

func TestDeleteFailsIfTheServerRemains(t *testing.T) {
	withRig(t, func(r *rig) {
		r.want(r.create("m1"), "")
		r.cloud.FailAction = "delete_server"
		r.want(r.delete("m1"), "action_failed")
		r.cloud.Add(hetznertest.Server{Protected: true, Name: "m2", Labels: map[string]string{ownerLabel: "c1"}})
		r.want(r.delete("m2"), "protected")
		r.cloud.ActionTime = time.Hour
		r.want(r.delete("m1"), "deadline exceeded")
		r.wantServers(" ")
	})
}

func TestListPagesUnderRateLimit(t *testing.T) {
	withRig(t, func(r *rig) {
		var want []string
		for n := range 120 {
			want = append(want, fmt.Sprint("m", n))
			r.cloud.Add(hetznertest.Server{Name: want[n], Labels: map[string]string{ownerLabel: "c1"}})
		}
		r.cloud.Throttle(3 * time.Second)
		if got, err := r.provider.List(r.Context()); err != nil || !slices.Equal(got, want) {
			r.Errorf("List = %v, %v", got, err)
		}
		r.want(r.create("new"), "")
		r.cloud.Throttle(time.Hour)
		_, err := r.provider.List(r.Context())
		r.want(err, "rate_limit_exceeded")
	})
}

func TestTokenFileOutsideTheProject(t *testing.T) {
	server := httptest.NewServer(&hetznertest.Cloud{})
	defer server.Close()
	spec := specWithToken("unused")
	config := spec.HostPool.Hetzner
	config.Endpoint, config.TokenFile = server.URL+"/v1", filepath.Join(t.TempDir(), "token")
	const token = hetznertest.Token
	r := &rig{T: t}
	for _, c := range []struct{ content, want string }{
		{"\ufeff " + token + "\r\n", ""},
		{"\xff\xfe" + strings.Join(strings.Split(token, ""), "\x00") + "\x00", ""},
		{"", "the token and nothing else"},
		{"HCLOUD_TOKEN=" + token, "the token and nothing else"},
		{token + "0", "unauthorized"},
	} {
		r.want(os.WriteFile(config.TokenFile, []byte(c.content), 0o600), "")
		p, err := Open(spec, "c1")
		if err == nil {
			_, err = p.List(t.Context())
		}
		r.want(err, c.want)
		if strings.Contains(fmt.Sprint(err), token) {
			t.Errorf("the error contains the token: %v", err)
		}
	}
}

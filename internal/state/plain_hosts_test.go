package state_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// sitesSpec returns a spec for sites such as "web a.test,b.test auto; admin c.test".
func sitesSpec(hash, sites string) state.Spec {
	spec := state.Spec{Project: "shop", Hash: hash, Services: map[string]state.Service{}}
	for site := range strings.SplitSeq(sites, ";") {
		words := append(strings.Fields(site), "")
		in := &lbconfig.Ingress{Hosts: strings.Split(words[1], ","), Port: 80, TLS: words[2]}
		spec.Services[words[0]] = state.Service{Name: words[0], Hash: hash, Replicas: 1, Ingress: in}
	}
	return spec
}

func TestOnlyHostnamesThatServedHTTPAwaitTheirCertificate(t *testing.T) {
	const plain, secure, failed, certified = "web a.test", "web a.test auto", "fail", "certify"
	for name, tc := range map[string]struct {
		steps []string
		want  string
	}{
		"tls is added":                  {[]string{plain, secure}, "a.test"},
		"manual tls is added":           {[]string{"web A.test", "web a.test manual"}, "a.test"},
		"the site had any hostname":     {[]string{"web _", secure}, "a.test"},
		"the site had a wildcard":       {[]string{"web *.test", secure}, "a.test"},
		"many releases follow":          {append([]string{plain}, strings.Split(strings.Repeat(secure+"|", 12)+secure, "|")...), "a.test"},
		"a later release fails":         {[]string{plain, secure, secure, failed}, "a.test"},
		"tls is removed and added":      {[]string{secure, plain, secure}, "a.test"},
		"a hostname comes with tls":     {[]string{plain, "web a.test,b.test auto"}, "a.test"},
		"a new site":                    {[]string{secure}, ""},
		"an HTTPS site":                 {[]string{secure, secure}, ""},
		"another service had the name":  {[]string{"web _", "web b.test; admin a.test auto"}, ""},
		"the name was of an HTTPS site": {[]string{"web _; admin a.test auto", secure}, ""},
		"removing tls fails":            {[]string{secure, plain, failed}, ""},
		"the certificate arrives":       {[]string{plain, secure, certified}, ""},
		"the certificate came first":    {[]string{plain, certified, secure}, ""},
	} {
		c := storageCluster{&log{Cluster: state.New(), now: epoch}, t}
		c.ok(state.RegisterHost{Name: "a", Address: "127.0.0.1", Format: state.Format})
		for n, step := range tc.steps {
			switch revision := c.Spec.Revision; step {
			case failed:
				c.ok(state.RollBack{Revision: revision, To: revision - 1, Failed: true})
			case certified:
				c.ok(state.KeepCertificate{Certificate: state.Certificate{
					Name: "a.test", Chain: "chain", Key: state.Sealed{Key: "key"}, Fingerprint: "1", NotAfter: epoch.AddDate(1, 0, 0),
				}})
			default:
				if c.Rollout.Revision != 0 {
					c.ok(state.FinishRollout{Revision: revision})
				}
				c.ok(c.set(sitesSpec(fmt.Sprint(n), step), nil))
			}
		}
		var got []string
		for h := range c.SecureHosts() {
			if c.ServesPlain(h) {
				got = append(got, h.Name)
			}
		}
		if strings.Join(got, " ") != tc.want {
			t.Errorf("%s: HTTP is served for %q, want %q", name, got, tc.want)
		}
	}
}

//go:build hosts

package hosts_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// anotherBuild restarts the daemon from a binary with another hash.
const anotherBuild = `binary=$(command -v supervisord)
cp -p $binary $binary.new; echo >>$binary.new; mv $binary.new $binary; systemctl restart supervisord`

// replaceOutdatedHelpers checks that an upgrade and a renewal leave the helpers in use alone, and
// that a drain and a reboot replace them.
func replaceOutdatedHelpers(p *pairScene, primary, standby, third *hosts.Host) {
	start, old := time.Now(), map[*hosts.Host][]string{}
	for _, h := range []*hosts.Host{standby, primary} {
		old[h] = p.helpers(h, "ID")
		names := p.helpers(h, "Names")
		p.exec(h, "sh", "-ec", anotherBuild)
		p.awaitOutdated(third, h, names)
		for _, command := range []string{"hosts", "status"} {
			if out := p.exec(third, "supervisord", command); !strings.Contains(out, h.Name+" runs outdated helper containers") {
				p.Errorf("%s omits the helpers of %s:\n%s", command, h.Name, out)
			}
		}
		var renewal api.HelperRenewal
		out := p.exec(h, "curl", "-fsS", "--unix-socket", "/run/supervisord/supervisord.sock", "--json", "{}", "http://localhost/v1/helpers/renew")
		p.must(json.Unmarshal([]byte(out), &renewal))
		if !slices.Equal(renewal.Kept, names) || !slices.Equal(p.helpers(h, "ID"), old[h]) {
			p.Errorf("%s needs all of %q, but its renewal is %+v", h.Name, names, renewal)
		}
	}
	p.resumed(start, p.Hosts...)

	p.exec(third, "supervisord", "hosts", "drain", standby.Name, "--wait")
	p.awaitOutdated(third, standby, nil)
	p.exec(third, "supervisord", "hosts", "resume", standby.Name)
	p.settle()

	p.must(primary.Kill(p.Context()))
	p.poll("status starts with the cause", func() string {
		if out := p.exec(third, "supervisord", "status"); !strings.HasPrefix(out, "host "+primary.Name+" is lost") {
			return strings.SplitN(out, "\n", 2)[0] + " is first"
		}
		return ""
	})
	p.must(primary.PowerOn(p.Context()))
	p.awaitWrites(p.Hosts...)
	for h, ids := range old {
		if slices.ContainsFunc(p.helpers(h, "ID"), func(id string) bool { return slices.Contains(ids, id) }) {
			p.Errorf("%s still has outdated helpers:\n%s", h.Name, p.exec(h, "docker", "ps"))
		}
	}
}

// helpers returns a field of a host's running helper containers, sorted.
func (p *pairScene) helpers(h *hosts.Host, field string) []string {
	return slices.Sorted(strings.FieldsSeq(p.exec(h, "docker", "ps", "-f", "label=io.supervisord.relay", "--format", "{{."+field+"}}")))
}

func (p *pairScene) awaitOutdated(via, h *hosts.Host, want []string) {
	p.Helper()
	p.poll("the outdated helpers of "+h.Name, func() string {
		status, err := via.Status(p.Context())
		if err != nil {
			return err.Error()
		}
		at := slices.IndexFunc(status.Hosts, func(other api.Host) bool { return other.Name == h.Name })
		if got := status.Hosts[at].OutdatedHelpers; !slices.Equal(got, want) {
			return fmt.Sprintf("got %q, want %q", got, want)
		}
		return ""
	})
}

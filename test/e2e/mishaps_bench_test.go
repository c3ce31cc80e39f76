package e2e_test

import (
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/test/internal/arrivals"
)

// mishapFile takes the service's name, image, replica count and additional variables.
const mishapFile = `services:
  %s:
    image: %s
    deploy: {replicas: %d}
    environment: {SHOP: "1", %s}
    x-ingress: {hosts: [_], port: 4000, health: {path: /health}}
`

// BenchmarkMishaps counts the requests that a sick instance or a bad release hurts with default
// settings, through supervisord's nginx and through HAProxy. Each proxy gets the full rate.
func BenchmarkMishaps(b *testing.B) {
	for _, c := range []struct {
		name     string
		replicas int
		rate     float64
		// sickness is the query of /fall-sick, and release has the variables of a new revision.
		sickness, release string
		noLua             bool
		// behind puts a front end before the service, which gets these keys. HAProxy bypasses the front end.
		behind string
	}{
		{name: "instance-fails", replicas: 3, rate: 30, sickness: "kind=fail"},
		{name: "instance-hangs", replicas: 3, rate: 30, sickness: "kind=hang"},
		{name: "instance-slow", replicas: 3, rate: 30, sickness: "kind=slow"},
		{name: "instance-recovers", replicas: 3, rate: 30, sickness: "kind=fail&for=5s"},
		{name: "release-three", replicas: 3, rate: 30, release: "BROKEN: /"},
		{name: "release-one", replicas: 1, rate: 30, release: "BROKEN: /"},
		{name: "release-busy", replicas: 3, rate: 500, release: "BROKEN: /"},
		{name: "release-route", replicas: 3, rate: 30, release: "BROKEN: /checkout"},
		{name: "release-good", replicas: 3, rate: 30, release: "VERSION: two"},
		{name: "nolua-instance", replicas: 3, rate: 30, sickness: "kind=fail", noLua: true},
		{name: "nolua-release", replicas: 3, rate: 30, release: "BROKEN: /", noLua: true},
		{name: "internal-fails", replicas: 3, rate: 30, sickness: "kind=fail", behind: internalKey},
		{name: "internal-hangs", replicas: 3, rate: 30, sickness: "kind=hang", behind: internalKey},
		{name: "internal-release", replicas: 3, rate: 30, release: "BROKEN: /", behind: internalKey},
		{name: "internal-good", replicas: 3, rate: 30, release: "VERSION: two", behind: internalKey},
		{name: "by-name-fails", replicas: 3, rate: 30, sickness: "kind=fail", behind: "expose: [4000]"},
	} {
		b.Run(c.name, func(b *testing.B) {
			m := newMishapRig(b, c.rate)
			// Concurrent runs share Docker's container names.
			m.name = "shop-" + strings.ToLower(rand.Text()[:6])
			m.port = 4000
			m.traffic.Next = arrivals.Shop
			if c.noLua {
				m.Flags = append(m.Flags, "--nginx-reload")
			}
			file := func(variables string) string {
				variables = `START_SECONDS: "5", ` + variables
				if c.behind != "" {
					return tiersFile(m.name, buildApp(b), c.behind, variables)
				}
				return fmt.Sprintf(mishapFile, m.name, buildApp(b), c.replicas, variables)
			}
			m.check(m.WriteCompose(file("")))
			m.check(m.Start(m.ctx))
			m.event(state.EventReleaseHealthy, "revision 1")
			m.measure(func() {
				if c.release == "" {
					m.fallSick(c.sickness)
				} else {
					m.timeDeploy(file(c.release), "-f", "-")
				}
			})
		})
	}
}

// sickStacks has the port of each example stack's application, the requests per second through each proxy,
// and the edits that add /fall-sick to a copy of its sources. The instance that gets that request can no
// longer use its database.
var sickStacks = map[string]struct {
	port  int
	rate  float64
	edits []sourceEdit
}{
	"express": {3000, 10, []sourceEdit{{"server.js", `app.get("/health"`,
		`app.get("/fall-sick", (req, res) => { db.end(); res.end(); });` + "\n" + `app.get("/health"`}}},
	"django": {8000, 10, []sourceEdit{{"notes/urls.py", "urlpatterns = [", `def fall_sick(request):
    Note.objects = None
    return HttpResponse()


urlpatterns = [path("fall-sick", fall_sick), `}}},
	// A page takes up to 75 ms of CPU time, so ten requests per second would leave two cores no time for a deploy.
	"wordpress": {9000, 4, []sourceEdit{{"plugins/site.php", "// WordPress has connected", `
if (str_starts_with($_SERVER['REQUEST_URI'] ?? '', '/fall-sick')) {
    touch('/dev/shm/sick');
    exit;
}
add_action('init', fn() => file_exists('/dev/shm/sick') && dead_db());
// WordPress has connected`}}},
}

// BenchmarkStackMishaps is BenchmarkMishaps for the stacks in examples/, with three instances.
func BenchmarkStackMishaps(b *testing.B) {
	for _, e := range exampleStacks {
		b.Run(e.name+"-instance", func(b *testing.B) {
			m := startMishapStack(b, e)
			m.measure(func() { m.fallSick("") })
		})
		b.Run(e.name+"-release", func(b *testing.B) { measureStackDeploy(b, e, slices.Concat(e.good, e.bad)) })
		b.Run(e.name+"-good", func(b *testing.B) { measureStackDeploy(b, e, e.good) })
	}
}

// measureStackDeploy deploys an image that is built from the stack's sources with the given edits.
func measureStackDeploy(b *testing.B, e exampleStack, edits []sourceEdit) {
	image := versionImage(b, e, edits...)
	var args []string
	for _, service := range e.services {
		args = append(args, "--image", service+"="+image)
	}
	m := startMishapStack(b, e)
	m.measure(func() { m.timeDeploy("", args...) })
}

func startMishapStack(b *testing.B, e exampleStack) *mishapRig {
	image := versionImage(b, e, slices.Concat(e.good, sickStacks[e.name].edits)...)
	m := newMishapRig(b, sickStacks[e.name].rate)
	m.port = sickStacks[e.name].port
	m.fastCGI = e.name == "wordpress"
	m.traffic.Host = e.name + ".example.com"
	m.traffic.Next = func(random *mathrand.Rand) arrivals.Request {
		if random.IntN(5) == 0 {
			return arrivals.Request{Path: e.write.path, Form: e.write.form + rand.Text()}
		}
		return arrivals.Request{Path: "/"}
	}
	r := copyExample(m.site, e, image)
	// A fixed count keeps the result independent of the machine's speed.
	rewriteFile(b, m.Compose(), strings.NewReplacer("min: 2", "min: 3", "max: 6", "max: 3").Replace)
	m.check(m.Start(m.ctx))
	if e.install.path != "" {
		r.responds(m.Public, e.install)
	}
	r.responds(m.Public, exampleForm{"/", "", http.StatusOK})
	r.settled(3)
	return m
}

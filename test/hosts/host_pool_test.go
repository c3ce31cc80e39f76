//go:build hosts

package hosts_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/observe/series"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/hetznertest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// poolServices has a parameter for the memory reservation, which lets two instances fit on a host.
// h2 and h3 only vote.
const poolServices = `services:
  backend:
    image: ` + image + `
    environment: {WORK_MS: "0", WAIT: 100ms}
    deploy:
      placement: {constraints: [node.hostname != h2, node.hostname != h3]}
      resources: {reservations: {memory: %dk}}
    x-ingress:
      hosts: [_]
      port: 4000
      health: {path: /health, timeout: 5s}
    x-autoscale:
      min: 2
      max: 5
      requests: {per_instance: 10/s}
      scale_in: {window: 10s, stabilization: 20s, cooldown: 5s}
`

const poolBlock = `x-supervisor:
  host_pool:
    max: 2
    billing: 0s
    remove_after: 30s
    labels: {tier: burst}
    hetzner:
      token_file: hetzner.token
      endpoint: http://` + cloudAddress + `/v1
      server_types: [cx33]
      locations: [fsn1, nbg1]
      network: private
      firewalls: [web]
      ssh_keys: [admin]
`

// The numbers of instances at rest and during a surge.
const restingInstances, surgeInstances = 2, 5

// poolScene is a cluster with a host pool. Clients reach it through its first host.
type poolScene struct {
	*scene
	cloud    *cloud
	first    *hosts.Host
	services string
}

// TestHostPool takes a load from one host to three and back, with machines from a mock of Hetzner Cloud.
func TestHostPool(t *testing.T) {
	testenv.Full(t)
	s := bootWith(t, 3, false)
	for _, h := range s.Hosts {
		s.exec(h, "sh", "-ec", hideSharedCPU)
		// On a busy machine, a killed daemon needs more than the default 10 seconds to return.
		s.exec(h, "sh", "-ec", "echo SUPERVISORD_HOST_GRACE=45s >>/etc/default/supervisord")
	}
	s.install()
	p := poolScene{scene: s, cloud: startCloud(s), first: s.Hosts[0]}
	memory, err := strconv.Atoi(strings.Fields(s.exec(p.first, "grep", "MemTotal", "/proc/meminfo"))[1])
	s.must(err)
	p.services = fmt.Sprintf(poolServices, memory*35/100)
	s.must(p.first.Write(s.Context(), "/etc/supervisord/hetzner.token", hetznertest.Token+"\n"))
	s.must(p.first.Write(s.Context(), "/etc/supervisord/docker-compose.prod.yml", p.services+poolBlock))
	s.exec(p.first, "supervisord", "init")
	p.await(0, restingInstances)
	for _, part := range []struct {
		name string
		run  func(poolScene)
	}{
		{"rehearsal", poolScene.rehearse},
		{"rehearsal with a blocked port", poolScene.rehearseAndKeep},
		{"surge", poolScene.followLoad},
		{"killed leaders", poolScene.killLeaders},
		{"dead host and removed block", poolScene.replaceAndRemove},
		{"token", poolScene.checkToken},
	} {
		if !t.Run(part.name, func(t *testing.T) {
			p.scene = &scene{T: t, Fleet: s.Fleet, dir: s.dir}
			part.run(p)
		}) {
			t.Fatal(s.exec(p.first, "supervisord", "events", "--limit", "100"))
		}
	}
}

func (p poolScene) rehearse() {
	start := time.Now()
	out := p.exec(p.first, "supervisord", "hosts", "rehearse")
	p.Log(out)
	if !regexp.MustCompile(`(?s)join .*docker .*image .*container .*ports .*delete `).MatchString(out) {
		p.Error("a step is missing")
	}
	if left := p.exec(p.first, "docker", "ps", "-aq", "-f", "name=supervisord-check"); strings.TrimSpace(left) != "" {
		p.Errorf("the rehearsal left containers behind: %s", left)
	}
	if servers := p.cloud.createdSince(start); len(servers) != 1 || servers[0].deleted.IsZero() {
		p.Errorf("servers %+v, want one that was deleted", servers)
	}
	p.await(0, restingInstances)
}

// rehearseAndKeep boots a machine behind a security group that omits the instance ports.
func (p poolScene) rehearseAndKeep() {
	p.cloud.setSabotage("iptables -t raw -I PREROUTING -i eth0 -p tcp --syn -m multiport --dports 4000:7945,7948:32767 -j DROP")
	defer p.cloud.setSabotage("")
	start := time.Now()
	out := p.exec(p.first, "sh", "-c", "! supervisord hosts rehearse --keep 2>&1")
	p.Log(out)
	servers := p.cloud.createdSince(start)
	if len(servers) != 1 {
		p.Fatalf("servers %+v, want one", servers)
	}
	kept := servers[0]
	blocked := regexp.MustCompile(p.first.Name + " cannot connect to " + kept.host.IP + `:327\d\d \(one of the instance ports`)
	if !blocked.MatchString(out) || strings.Contains(out, ":7947") || !strings.Contains(out, "supervisord hosts remove "+kept.name) {
		p.Error("the output must name only the blocked port, and how to delete the machine")
	}
	p.await(1, restingInstances)
	p.exec(kept.host, "docker", "image", "inspect", image)
	if containers := p.exec(kept.host, "docker", "ps", "-a", "--format", "{{.Names}}"); strings.TrimSpace(containers) != "" {
		p.Errorf("the kept machine has containers: %s", containers)
	}
	if list := p.exec(p.first, "supervisord", "hosts"); !strings.Contains(list, "kept for inspection") {
		p.Errorf("the kept machine is not shown:\n%s", list)
	}
	p.exec(p.first, "supervisord", "hosts", "remove", kept.name)
	p.await(0, restingInstances)
	p.eventually("the failure no longer delays machines", time.Minute, func() string {
		time.Sleep(time.Second)
		if status := p.exec(p.first, "sh", "-c", "supervisord status; true"); strings.Contains(status, "for the next attempt") {
			return status
		}
		return ""
	})
}

func (p poolScene) followLoad() {
	defer p.send("base load", 10)()
	start := time.Now()
	endSurge := p.send("surge", 50)
	defer endSurge()
	p.scaleOut(start)
	p.Log(p.exec(p.first, "sh", "-ec", "supervisord hosts; supervisord why hosts"))

	// Deploy an image that only a pool host has.
	const built = "127.0.0.1:1/built-in-pool:1"
	builder := p.cloud.createdSince(start)[0].host
	p.exec(builder, "sh", "-ec", `docker commit --pause=false $(docker ps -q -f name=backend | head -n 1) `+built)
	p.exec(builder, "supervisord", "deploy", "--image", "backend="+built)
	p.await(poolMax, surgeInstances)
	var containers []string
	for _, server := range p.cloud.createdSince(start) {
		out := p.exec(server.host, "sh", "-ec", `docker inspect -f '{{.Config.Hostname}}' $(docker ps -q -f name=backend)`)
		containers = append(containers, strings.Fields(out)...)
	}
	steady := time.Now()
	time.Sleep(time.Minute) // twice remove_after
	if drains := p.events(start, state.EventMachineDraining); len(drains) > 0 {
		p.Errorf("a steady load drained hosts: %+v", drains)
	}

	endSurge()
	p.scaleIn(start)
	p.exec(p.first, "docker", "image", "inspect", built)
	logs := p.exec(p.first, "supervisord", "logs", "backend", "--since", "1h")
	for _, name := range containers {
		if !strings.Contains(logs, `"instance":"`+name+`"`) {
			p.Errorf("the log of %s left with its host:\n%s", name, logs)
		}
	}
	p.checkHistory(steady)
}

// checkHistory checks that the history has all instances of the surge, and none twice.
func (p poolScene) checkHistory(from time.Time) {
	out := p.exec(p.first, "curl", "-sS", "--fail-with-body",
		"http://127.0.0.1:9370/v1/series?metric=instances&service=backend&step=10s&from="+from.Add(20*time.Second).UTC().Format(time.RFC3339))
	var history series.Answer
	p.must(json.Unmarshal([]byte(out), &history))
	peak := 0.0
	for _, s := range history.Series {
		for _, point := range s.Points {
			if float64(point) > peak {
				peak = float64(point)
			}
		}
	}
	if peak <= surgeInstances-1 || peak >= surgeInstances+1 || len(history.Incomplete) > 0 {
		p.Errorf("the history has a peak of %.1f instances, want %d: %s", peak, surgeInstances, out)
	}
}

// killLeaders adds two voters, so that the work passes to a host that was never given the token file.
func (p poolScene) killLeaders() {
	for _, h := range p.Hosts[1:] {
		p.exec(h, strings.Fields(p.exec(p.first, "supervisord", "token", "create"))...)
	}
	p.eventually("three voters", 5*time.Minute, p.voters(3))
	defer p.send("base load", 10)()
	start := time.Now()
	endSurge := p.send("surge", 50)
	defer endSurge()
	p.cloud.killLeaderDuring(p.scene, http.MethodPost, func() { p.scaleOut(start) })
	endSurge()
	p.cloud.killLeaderDuring(p.scene, http.MethodDelete, func() { p.scaleIn(start) })
}

func (p poolScene) replaceAndRemove() {
	deploy := func(text string) {
		text = strings.Replace(text, image, strings.TrimSpace(p.exec(p.first, "awk", "/image:/ {print $2}", "/etc/supervisord/docker-compose.prod.yml")), 1)
		_, err := p.first.Feed(p.Context(), strings.NewReader(text), "supervisord", "deploy", "-f", "-")
		p.must(err)
	}
	start := time.Now()
	deploy(p.services + strings.Replace(poolBlock, "max: 2", "min: 1\n    max: 1", 1))
	p.await(1, restingInstances)

	died := time.Now()
	p.cloud.createdSince(start)[0].powerOff()
	p.eventually("a replacement is created", 15*time.Minute, func() string {
		if len(p.cloud.createdSince(died)) == 0 {
			return "no new server"
		}
		return ""
	})
	p.await(1, restingInstances)
	p.Logf("a dead host at max was replaced after %.1f s", time.Since(died).Seconds())

	defer p.send("base load", 10)()
	removed := time.Now()
	deploy(p.services)
	p.await(0, restingInstances)
	p.Logf("the pool was empty %.1f s after the block was removed", time.Since(removed).Seconds())
}

func (p poolScene) checkToken() {
	const dump = "journalctl -u supervisord; supervisord status --json; supervisord events --since 24h --json; " +
		"cd /var/lib/supervisord/log; find . -type f -exec cat {} + | tr -d '\\0'"
	out := p.exec(p.first, "sh", "-ec", dump)
	inJSON := base64.StdEncoding.EncodeToString([]byte(hetznertest.Token + "\n"))
	if strings.Contains(out, hetznertest.Token) || strings.Contains(out, inJSON) {
		p.Error("the token is in the log, the status, an event or the Raft log")
	}
}

// scaleOut waits until every pool host has served a client, and logs the duration of each step.
func (p poolScene) scaleOut(start time.Time) {
	var responded sync.Map
	ctx, cancel := context.WithCancel(p.Context())
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() { p.watchResponses(ctx, &responded) })
	p.await(poolMax, surgeInstances)
	shortage := p.eventTime(start, state.EventScaledOut, "")
	for _, server := range p.cloud.createdSince(start) {
		var served []time.Time
		p.eventually(server.name+" serves", 5*time.Minute, func() string {
			for name := range strings.FieldsSeq(p.exec(server.host, "docker", "ps", "--format", "{{.Names}} {{.ID}}")) {
				if at, ok := responded.Load(name); ok {
					served = append(served, at.(time.Time))
				}
			}
			if len(served) == 0 {
				return "no response"
			}
			return ""
		})
		joined := p.eventTime(start, state.EventHostAdmitted, server.name)
		p.Logf("%s: surge to first shortage %.1f s, to create %.1f s, to boot %.1f s, to join %.1f s, to serving %.1f s", server.name,
			shortage.Sub(start).Seconds(), server.created.Sub(shortage).Seconds(), server.booted.Sub(server.created).Seconds(),
			joined.Sub(server.booted).Seconds(), slices.MinFunc(served, time.Time.Compare).Sub(joined).Seconds())
	}
}

// watchResponses maps each instance to the time of its first response, until ctx is canceled.
func (p poolScene) watchResponses(ctx context.Context, responded *sync.Map) {
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	for ctxtime.Sleep(ctx, 100*time.Millisecond) == nil {
		response, err := client.Get("http://" + p.first.IP + "/?wait_ms=0")
		if err != nil {
			p.Error(err)
			return
		}
		response.Body.Close()
		responded.LoadOrStore(response.Header.Get("X-Instance"), time.Now())
	}
}

// scaleIn waits until the pool is empty, and logs the duration of each step.
func (p poolScene) scaleIn(start time.Time) {
	ended := time.Now()
	p.await(0, restingInstances)
	servers := p.cloud.createdSince(start)
	if len(servers) != poolMax {
		p.Errorf("%d servers were created for one surge, want %d", len(servers), poolMax)
	}
	for _, server := range servers {
		drain := p.eventTime(start, state.EventMachineDraining, server.name)
		gone := p.eventTime(start, state.EventMachineDeleted, server.name)
		p.Logf("%s: end of surge to drain %.1f s, to delete %.1f s, to confirmation %.1f s", server.name,
			drain.Sub(ended).Seconds(), server.deleted.Sub(drain).Seconds(), gone.Sub(server.deleted).Seconds())
	}
}

// await waits until the cluster and the provider have a number of machines, and the instances are ready.
func (p poolScene) await(machines, instances int) {
	p.Helper()
	p.eventually(fmt.Sprintf("%d machines and %d instances", machines, instances), 15*time.Minute, func() string {
		time.Sleep(2 * time.Second)
		status, err := p.first.Status(p.Context())
		if err != nil || len(status.Services) == 0 {
			return fmt.Sprint("no service: ", err)
		}
		joined := 0
		for _, h := range status.Hosts {
			if contains(p.Hosts, h.Name) {
				continue
			}
			joined++
			if h.Role == api.RoleLeader || h.Role == api.RoleVoter || h.Labels["tier"] != "burst" {
				p.Fatalf("pool host %s has the role %s and the labels %v", h.Name, h.Role, h.Labels)
			}
		}
		servers, phases := len(p.cloud.api.Servers())-1, status.Services[0].Phases
		if joined != machines || servers != machines || phases != (api.Phases{Ready: instances}) {
			return fmt.Sprintf("%d pool hosts, %d servers, instances %+v", joined, servers, phases)
		}
		return ""
	})
}

// send sends requests until the returned function is called, which checks that none was lost.
func (p poolScene) send(what string, rate float64) (end func()) {
	load, err := demo.NewLoad(demo.LoadOptions{
		URL: "http://" + p.first.IP + "/", Open: true, Rate: rate, Fresh: 0.5, Timeout: time.Minute, Duration: time.Hour,
		Methods: []demo.Method{{Name: "GET", Weight: 3}, {Name: "POST", Weight: 1}},
	})
	p.must(err)
	ctx, cancel := context.WithCancel(p.Context())
	done := make(chan demo.Report, 1)
	go func() { done <- load.Run(ctx) }()
	return sync.OnceFunc(func() {
		cancel()
		report := <-done
		p.Logf("%s: %d of %d requests failed", what, report.Failed(), report.Requests)
		reports := map[string]demo.Report{p.first.Name: report}
		p.course(reports)
		p.lossless(reports, p.first)
	})
}

func (p poolScene) events(since time.Time, kind state.EventKind) (all []state.Event) {
	for line := range strings.Lines(p.exec(p.first, "supervisord", "events", "--json", "--since", "24h", "--kind", string(kind))) {
		var e state.Event
		p.must(json.Unmarshal([]byte(line), &e))
		if e.At.After(since) {
			all = append(all, e)
		}
	}
	return all
}

// eventTime waits for the first event of a kind about a host, and returns its time.
func (p poolScene) eventTime(since time.Time, kind state.EventKind, host string) (at time.Time) {
	p.eventually(string(kind)+" "+host, 5*time.Minute, func() string {
		for _, e := range p.events(since, kind) {
			if e.Host == host {
				at = e.At
				return ""
			}
		}
		time.Sleep(time.Second)
		return "no such event"
	})
	return at
}

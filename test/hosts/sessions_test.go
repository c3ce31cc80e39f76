//go:build hosts

package hosts_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
	"github.com/supervisord/supervisord/test/internal/stacks"
)

const sessionsFile = `services:
  redis: {image: REDIS}
  chat:
    image: APP
    command: [python3, chat.py]
    environment: {VERSION: "NUMBER"}
    depends_on: [redis]
    deploy: {replicas: 2}
    x-ingress: {hosts: [_], port: 4000, drain: 2s, sticky: {cookie: io}}
  worker:
    image: APP
    command: [python3, -m, celery, -A, jobs, worker, --concurrency=1, --without-mingle, --without-gossip]
    environment: {VERSION: "NUMBER"}
    restart: always
    depends_on: [redis]
    stop_grace_period: 30s
    deploy: {replicas: 2}
`

// TestSessionsAndJobs scales and deploys a Socket.IO server and a Celery worker. The clients use long
// polling, and send each request through another host. The jobs only wait.
func TestSessionsAndJobs(t *testing.T) {
	testenv.Release(t)
	s := bootWith(t, 3, false)
	s.installDaemon()
	first := s.Hosts[0]
	join := strings.Fields(s.exec(first, "supervisord", "init", "--token-hosts", "2"))
	for _, h := range s.Hosts[1:] {
		s.exec(h, join...)
	}
	app, redis, archive := stacks.StandIn(t, "sessions"), dbtest.RedisImage(t), filepath.Join(s.dir, "images.tar")
	s.command("docker", "save", "-o", archive, app, redis)
	s.onAll(func(ctx context.Context, h *hosts.Host) error { return h.Load(ctx, archive) })
	deploy := func(version int) {
		s.deployText(first, strings.NewReplacer("REDIS", redis, "APP", app, "NUMBER", strconv.Itoa(version)).Replace(sessionsFile))
	}
	deploy(0)
	defer func() {
		if t.Failed() {
			t.Log(s.exec(first, "supervisord", "events", "--limit", "60"))
		}
	}()

	chats, jobs, count := startChats(s, 30), &jobQueue{scene: s}, 2
	for step, next := range []int{4, 2, 5, 3, 1, 3, 4, 2, 6, 4, 3, 5, 2, 3, 1, 4, 5, 3, 4, 2} {
		s.awaitEvenWorkers(count)
		// Enough workers stay for all jobs, and each job outlasts the grace period.
		jobs.start(min(count, next), time.Hour)
		time.Sleep(3 * time.Second) // for the jobs to appear in a sample
		for _, service := range []string{"chat", "worker"} {
			s.exec(first, "supervisord", "scale", service, strconv.Itoa(next))
		}
		count = next
		s.awaitReplicas(count)
		jobs.finish()
		chats.check()
		if step == 6 || step == 13 {
			// A deploy stops every worker, so only the grace period protects these jobs.
			jobs.start(count, 10*time.Second)
			deploy(step)
			s.awaitReplicas(count)
			jobs.finish()
			chats.check()
		}
	}
	t.Logf("%d jobs finished. %d sessions exchanged %d messages, and %d sessions ended with their instance",
		jobs.submitted, chats.sessions.Load(), chats.messages.Load(), chats.ended)
	if chats.ended == 0 || chats.messages.Load() < 1000 {
		t.Error("too few sessions met a scaling step")
	}
}

// awaitReplicas waits until the chat and the worker each have n ready instances, and no others.
func (s *scene) awaitReplicas(n int) {
	s.eventually(fmt.Sprint(n, " instances"), projectWait, func() string {
		st, err := s.Hosts[0].Status(s.Context())
		if err != nil {
			return err.Error()
		}
		for _, service := range st.Services {
			if service.Name != "redis" && service.Phases != (api.Phases{Ready: n}) {
				return fmt.Sprintf("%s has %+v", service.Name, service.Phases)
			}
		}
		return ""
	})
}

// awaitEvenWorkers waits until there are n workers and none is due to move. A scale-in that spares busy workers
// can leave the hosts uneven. A worker then moves once it is idle, and loses a job that it takes after its last sample.
func (s *scene) awaitEvenWorkers(n int) {
	s.eventually("the workers are spread evenly", projectWait, func() string {
		var workers api.Instances
		s.must(json.Unmarshal([]byte(s.exec(s.Hosts[0], "supervisord", "ps", "worker", "--json")), &workers))
		perHost := make([]int, len(s.Hosts))
		for _, i := range workers.Instances {
			perHost[slices.IndexFunc(s.Hosts, func(h *hosts.Host) bool { return h.Name == i.Host })]++
		}
		if len(workers.Instances) != n || slices.Max(perHost) > slices.Min(perHost)+1 {
			return fmt.Sprint("the hosts run ", perHost)
		}
		return ""
	})
}

// jobQueue submits Celery jobs through the chat server.
type jobQueue struct {
	*scene
	submitted int
}

func (q *jobQueue) call(args ...string) string {
	return q.exec(q.Hosts[0], append([]string{"curl", "-sSf", "--retry", "20", "--retry-delay", "1"}, args...)...)
}

func (q *jobQueue) await(counter string) {
	q.eventually("all jobs have "+counter, 3*time.Minute, func() string {
		if got := q.call("http://127.0.0.1/count/" + counter); got != strconv.Itoa(q.submitted) {
			return fmt.Sprintf("%s of %d", got, q.submitted)
		}
		return ""
	})
}

func (q *jobQueue) start(n int, length time.Duration) {
	for range n {
		q.call("-XPOST", fmt.Sprint("http://127.0.0.1/jobs?seconds=", length.Seconds()))
		q.submitted++
	}
	q.await("started")
}

func (q *jobQueue) finish() {
	q.call("-XPOST", "http://127.0.0.1/release")
	q.await("finished")
}

// chats is a set of Socket.IO clients.
type chats struct {
	*scene
	sessions, messages atomic.Int64
	// ended counts the sessions that were lost with their instance.
	ended int

	mu   sync.Mutex
	lost []*chatSession
}

// startChats runs n clients until the test ends. Every third one starts a new session after each
// message, so that some sessions start on an instance that is only moments old.
func startChats(s *scene, n int) *chats {
	c := &chats{scene: s}
	var clients sync.WaitGroup
	s.Cleanup(clients.Wait)
	for client := range n {
		clients.Go(func() {
			for s.Context().Err() == nil {
				c.chat(client%3 == 0)
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
	return c
}

func (c *chats) chat(brief bool) {
	jar, _ := cookiejar.New(nil) // cannot fail without options
	session := &chatSession{scene: c.scene, jar: jar, turn: int(c.sessions.Add(1))}
	session.open()
	for n := 0; session.err == nil && !(brief && n > 0); n++ {
		session.exchange(fmt.Sprintf(`42%d["echo",%[1]d]`, n), fmt.Sprintf(`43%d[%[1]d]`, n))
		c.messages.Add(1)
		if !brief {
			time.Sleep(500 * time.Millisecond)
		}
	}
	if session.send("1"); session.err != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.lost = append(c.lost, session)
	}
}

// check fails for each session that was lost although its instance still runs.
func (c *chats) check() {
	c.mu.Lock()
	lost := c.lost
	c.lost = nil
	c.mu.Unlock()
	var running string
	for _, h := range c.Hosts {
		// An instance that is still starting has printed nothing, and has no sessions.
		running += c.exec(h, "sh", "-ec", `for id in $(docker ps -q -f name=chat-[0-9]); do docker logs $id 2>&1 | sed -n /^process/p; done`)
	}
	if running == "" {
		c.Fatal("found no instance")
	}
	for _, session := range lost {
		if c.ended++; strings.Contains(running, session.process) {
			c.Errorf("lost a session of the running instance %q: %v", session.process, session.err)
		}
	}
}

// chatSession speaks version 4 of Engine.IO over long polling. After an error, its methods do nothing.
type chatSession struct {
	*scene
	jar  http.CookieJar
	turn int
	// id is the server's ID of the session, and process identifies that server.
	id, process string
	err         error
}

func (c *chatSession) open() {
	var handshake struct{ Sid string }
	if text := c.request(http.MethodGet, ""); c.err == nil {
		c.err = json.Unmarshal([]byte(strings.TrimPrefix(text, "0")), &handshake)
	}
	c.id = handshake.Sid
	c.exchange("40", "40{")
}

func (c *chatSession) send(packet string) { c.request(http.MethodPost, packet) }

// exchange sends a packet, and polls until a packet starts with reply.
func (c *chatSession) exchange(packet, reply string) {
	c.send(packet)
	for replied := false; !replied && c.err == nil; {
		for got := range strings.SplitSeq(c.request(http.MethodGet, ""), "\x1e") {
			if got == "2" {
				c.send("3") // a ping
			}
			replied = replied || strings.HasPrefix(got, reply)
		}
	}
}

func (c *chatSession) request(method, body string) string {
	if c.err != nil {
		return ""
	}
	c.turn++
	address := "http://" + c.Hosts[c.turn%len(c.Hosts)].IP + "/socket.io/?EIO=4&transport=polling&sid=" + c.id
	ctx, cancel := context.WithTimeout(c.Context(), 2*time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(address, "&sid="), strings.NewReader(body))
	if c.err = err; err != nil {
		return ""
	}
	// All hosts serve one hostname, as they do with several DNS records.
	site := &url.URL{Scheme: "http", Host: "chat.example.com"}
	req.Host = site.Host
	for _, cookie := range c.jar.Cookies(site) {
		req.AddCookie(cookie)
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if c.err = err; err != nil {
		return ""
	}
	defer resp.Body.Close()
	c.jar.SetCookies(site, resp.Cookies())
	if c.process == "" {
		c.process = resp.Header.Get("X-Process")
	}
	text, err := io.ReadAll(resp.Body)
	if c.err = err; resp.StatusCode != http.StatusOK {
		c.err = fmt.Errorf("%s %s: %s from %q: %s", method, address, resp.Status, resp.Header.Get("X-Process"), text)
	}
	return string(text)
}

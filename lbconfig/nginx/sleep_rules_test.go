package nginx_test

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

func TestIgnoredRequestsLetASiteSleep(t *testing.T) {
	s := startSleepers(t)
	web := site("web", mirror(t, "web"))
	web.Ingress.IdleIgnore = &lbconfig.IdleIgnore{Paths: []string{"/robots.txt", "/feeds/*"}, UserAgents: []string{"UptimeRobot/2.", "(bot"}}
	s.deploy(web)
	for awake, want := range map[string]string{"": "200 asleep", "web": "200 web"} {
		s.wakeOnly(awake)
		s.responds(want, "GET /robots.txt?x", "Host: web.test")
		s.responds(want, "GET /feeds/all.xml", "Host: web.test")
		s.responds(want, "GET /", "Host: web.test", "User-Agent: Mozilla/5.0 (uptimerobot/2.0)")
		a := s.responds(want, "GET /page", "Host: web.test", "User-Agent: x (Bot)", "Sec-Fetch-Mode: navigate")
		if unindexed := a.Header.Get("X-Robots-Tag") == "noindex"; unindexed != (awake == "") {
			t.Errorf("%s has the headers %v", want, a.Header)
		}
	}
	if a := s.activity("web"); a.Requests > 0 || s.notified.Load() > 0 {
		t.Errorf("%+v after %d notifications", a, s.notified.Load())
	}
	for _, request := range [][]string{
		{"GET /robots.txt.bak"}, {"GET /feeds"}, {"DELETE /feeds/1"}, {"GET /feeds/1", "Sec-Fetch-Mode: navigate"},
		{"GET /", "User-Agent: UptimeRobot/20"},
	} {
		s.wakes("web", func() { s.responds("200 web", request[0], append(request[1:], "Host: web.test")...) })
	}
}

func TestHealthPathFailsIfNothingWakesTheSite(t *testing.T) {
	s := startSleepers(t)
	web := site("web", mirror(t, "web"))
	web.Ingress.Health.Path = "/up"
	s.deploy(web)
	s.awake.Sites[0].Sleep.Timeout = 50 * time.Millisecond
	s.wakeOnly("")
	s.responds("200 asleep", "GET /up", "Host: web.test")
	s.responds("503", "GET /", "Host: web.test")
	s.responds("503", "GET /up", "Host: web.test")
	if a := s.activity("web"); !a.Waiting || a.Held != 0 {
		t.Errorf("a daemon that returns would not wake the site: %+v", a)
	}
	s.awake.Sites[0].Sleep.Hold = false
	s.wakeOnly("web")
	s.responds("200 web", "GET /up", "Host: web.test")
	s.awake.Sites[0].Sleep.Hold = true
	s.wakeOnly("")
	s.responds("200 asleep", "GET /up", "Host: web.test")
}

func TestClientsThatHangUpLeaveTheQueue(t *testing.T) {
	s := startSleepers(t)
	s.deploy(site("web", mirror(t, "web")))
	s.expectHangupsToLeave(t, func() (net.Conn, error) { return net.Dial("tcp", s.public) })
}

func TestTLSClientsThatHangUpLeaveTheQueue(t *testing.T) {
	s := startSleepers(t)
	cert, pool := s.certificate("web", "web.test")
	web := site("web", mirror(t, "web"))
	web.Ingress.TLS = lbconfig.TLSManual
	web.Certificates = []lbconfig.Certificate{cert}
	s.awake.ListenTLS = []string{freeAddress(t)}
	s.awake.Fallback = cert
	s.deploy(web)
	s.expectHangupsToLeave(t, func() (net.Conn, error) {
		return tls.Dial("tcp", s.awake.ListenTLS[0], &tls.Config{ServerName: "web.test", RootCAs: pool})
	})
}

func (s *sleepers) expectHangupsToLeave(t *testing.T, dial func() (net.Conn, error)) {
	s.awake.Sites[0].Sleep.Timeout = time.Hour
	s.wakeOnly("")
	var clients []net.Conn
	for range 3 {
		conn, err := dial()
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: web.test\r\n\r\n")
		clients = append(clients, conn)
	}
	for n, conn := range clients {
		s.until(fmt.Sprint(len(clients)-n, " held requests"), func() bool { return s.activity("web").Held == len(clients)-n })
		if err := conn.Close(); err != nil {
			t.Error(err)
		}
	}
	s.until("an empty queue", func() bool { return s.activity("web").Held == 0 })
}

func TestABurstIsSpreadOverTheInstancesThatStart(t *testing.T) {
	s := startSleepers(t)
	finish := make(chan struct{})
	var got [3]atomic.Int32
	var addresses []string
	for n := range got {
		addresses = append(addresses, backend(t, "", func(http.ResponseWriter, *http.Request) {
			got[n].Add(1)
			<-finish
		}))
	}
	s.deploy(site("web", addresses...))
	web := &s.awake.Sites[0]
	servers := slices.Clone(web.Servers)
	web.Sleep.PerInstance = 2
	s.wakeOnly("")
	var clients sync.WaitGroup
	defer clients.Wait()
	defer close(finish)
	for range 9 {
		clients.Go(func() { s.responds("200", "GET /", "Host: web.test") })
	}
	s.until("the burst to be held", func() bool { return s.activity("web").Held == 9 })
	total := func() int { return int(got[0].Load() + got[1].Load() + got[2].Load()) }
	for ready := 1; ready <= len(servers); ready++ {
		if web.Servers, web.Sleep.Hold = servers[:ready], false; ready == len(servers) {
			web.Sleep.PerInstance = 0
		}
		s.wakeOnly("web")
		s.until("the new instance to get requests", func() bool { return got[ready-1].Load() >= 2 && total()+s.activity("web").Held == 9 })
	}
	s.until("all requests to arrive", func() bool { return total() == 9 })
	for n := range got {
		// Two workers may take the same free place.
		if requests := got[n].Load(); requests < 2 || requests > 4 {
			t.Errorf("instance %d got %d of 9 requests", n, requests)
		}
	}
}

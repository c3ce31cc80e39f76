package e2e_test

import (
	"bytes"
	"crypto/tls"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

var (
	throughputBefore = flag.String("throughput.before", "", "another supervisord binary for BenchmarkThroughput")
	throughputKamal  = flag.String("throughput.kamal", "", "a kamal-proxy binary for BenchmarkThroughput")
	throughputTurn   = flag.Duration("throughput.turn", 2*time.Second, "the duration of one run of wrk, in whole seconds")
)

const (
	throughputFile = `services:
  NAME-http:
    image: IMAGE
    environment: {PLAIN: "1"}
    deploy: {replicas: 2}
    x-ingress: {hosts: [http.localhost], port: 4000}
  NAME-https:
    image: IMAGE
    environment: {PLAIN: "1"}
    deploy: {replicas: 2}
    x-ingress: {hosts: [https.localhost], port: 4000, tls: manual}
`
	// The bare proxies get keep-alive connections and their usual access logs. EXTRA is for the equal proxies.
	plainNginxConf = `daemon off; worker_processes auto; pid DIR/NAME.pid;
events { worker_connections 4096; }
http {
    EXTRA
    proxy_set_header Connection "";
    keepalive_requests 10000;
    proxy_buffer_size 16k; proxy_buffers 16 16k;
    upstream app { server FIRST; server SECOND; keepalive 64; }
    server {
        listen LISTEN SSL;
        ssl_certificate DIR/both.pem; ssl_certificate_key DIR/both.pem; ssl_protocols TLSv1.2 TLSv1.3;
        location / { proxy_pass http://app; proxy_http_version 1.1; }
    }
}
`
	haproxyConf = `global
    maxconn 1000
listen app
    mode http
    log stdout format raw local0
    EXTRA
    timeout connect 2s
    timeout client 60s
    timeout server 60s
    bind LISTEN SSL CRT
    balance roundrobin
    server first FIRST
    server second SECOND
`
	bareNginx   = "access_log DIR/bare.log combined buffer=64k flush=100ms;"
	bareHAProxy = "option httplog"
	// The equal proxies write the log fields and send the headers of supervisord, in the cheapest usual way.
	equalNginx = `log_format json escape=json
        '{"time":"$time_iso8601","request_id":"$request_id","remote_addr":"$remote_addr",'
        '"host":"$host","method":"$request_method","uri":"$request_uri","protocol":"$server_protocol",'
        '"status":"$status","bytes":"$body_bytes_sent","request_time":"$request_time",'
        '"upstream":"$upstream_addr","upstream_status":"$upstream_status",'
        '"upstream_connect_time":"$upstream_connect_time","upstream_header_time":"$upstream_header_time",'
        '"upstream_response_time":"$upstream_response_time","cache":"$upstream_cache_status",'
        '"referer":"$http_referer","user_agent":"$http_user_agent"}';
    access_log DIR/equal.log json buffer=64k flush=100ms;
    proxy_set_header Host $http_host;
    proxy_set_header X-Request-ID $request_id;
    proxy_set_header X-Real-IP $remote_addr;
    proxy_set_header X-Forwarded-For $remote_addr;
    proxy_set_header X-Forwarded-Proto $scheme;
    proxy_set_header X-Forwarded-Host $http_host;
    proxy_set_header X-Forwarded-Port $server_port;
    add_header X-Content-Type-Options nosniff always;
    add_header X-Frame-Options SAMEORIGIN always;
    add_header Referrer-Policy strict-origin-when-cross-origin always;`
	equalHAProxy = `unique-id-format %[uuid]
    unique-id-header X-Request-ID
    capture request header Host len 256
    capture request header Referer len 256
    capture request header User-Agent len 256
    log-format '{"time":"%t","request_id":"%ID","remote_addr":"%ci","host":"%[capture.req.hdr(0),json]",` +
		`"method":"%HM","uri":"%[capture.req.uri,json]","protocol":"%HV","status":"%ST","bytes":"%B","request_time":"%Ta",` +
		`"upstream":"%si:%sp","upstream_status":"%ST","upstream_connect_time":"%Tc","upstream_header_time":"%Tr",` +
		`"upstream_response_time":"%Td","cache":"","referer":"%[capture.req.hdr(1),json]","user_agent":"%[capture.req.hdr(2),json]"}'
    http-request set-header X-Real-IP %[src]
    http-request set-header X-Forwarded-For %[src]
    http-request set-header X-Forwarded-Proto SCHEME
    http-request set-header X-Forwarded-Host %[req.hdr(host)]
    http-request set-header X-Forwarded-Port %[dst_port]
    http-response set-header X-Content-Type-Options nosniff
    http-response set-header X-Frame-Options SAMEORIGIN
    http-response set-header Referrer-Policy strict-origin-when-cross-origin`
)

// throughputRig holds the proxies that BenchmarkThroughput compares.
type throughputRig struct {
	pathSite
	cert, key string
	// proxies maps a URL scheme to the proxies that serve it.
	proxies map[string][]measuredProxy
}

type measuredProxy struct{ name, address string }

// BenchmarkThroughput runs wrk against supervisord with its default settings, and against
// other proxies that use the addresses of the same containers. The proxies take turns in
// each iteration. The results are medians, and a ratio compares turns of one iteration.
func BenchmarkThroughput(b *testing.B) {
	binary, _ := build(b)
	authority := certstest.NewAuthority(b)
	r := &throughputRig{proxies: map[string][]measuredProxy{}}
	r.cert, r.key = authority.Issue(b, "https.localhost")
	r.pathSite = r.startDaemon(b, "ours", binary)
	if *throughputBefore != "" {
		r.startDaemon(b, "before", *throughputBefore)
	}
	for _, scheme := range []string{"http", "https"} {
		r.startOthers(scheme)
		for _, p := range r.proxies[scheme] {
			r.awaitProxy(p, scheme, &tls.Config{ServerName: "https.localhost", RootCAs: authority.Pool()})
		}
	}
	// The reload for the certificate has ended, so no connection is reset.
	for _, scheme := range []string{"http", "https"} {
		for _, size := range []string{"small", "large"} {
			b.Run(scheme+"/"+size, func(b *testing.B) { compareProxies(b, r.proxies[scheme], scheme, size) })
		}
	}
}

func (r *throughputRig) startDaemon(b *testing.B, name, binary string) pathSite {
	s := pathSite{site: newSite(b, binary, "")}
	s.useAllCores()
	s.check(s.WriteCompose(strings.NewReplacer("NAME", name, "IMAGE", buildApp(b)).Replace(throughputFile)))
	s.check(s.Start(s.ctx))
	s.ready(4)
	_, err := s.Client.ImportCert(s.ctx, "https.localhost", api.ImportCert{Cert: r.cert, Key: r.key})
	s.check(err)
	r.proxies["http"] = append(r.proxies["http"], measuredProxy{name, s.Public})
	r.proxies["https"] = append(r.proxies["https"], measuredProxy{name, s.Secure})
	return s
}

// useAllCores gives nginx its default number of workers with the daemon's first reload. Tests run one worker.
func (s pathSite) useAllCores() {
	conf := (&demo.PrivateNginx{Dir: filepath.Join(s.Dir, "nginx")}).Conf()
	text, err := os.ReadFile(conf)
	s.check(err)
	text = bytes.Replace(text, []byte("worker_processes 1;"), []byte("worker_processes auto;"), 1)
	s.check(os.WriteFile(conf, text, 0o644))
}

func (r *throughputRig) startOthers(scheme string) {
	var servers []string
	for _, i := range r.instances() {
		if i.Service == "ours-"+scheme {
			const format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}:4000{{end}}"
			servers = append(servers, r.docker("inspect", "-f", format, i.Name))
		}
	}
	dir, ssl, crt := r.t.TempDir(), "", ""
	if scheme == "https" {
		ssl, crt = "ssl", "crt "+dir+"/both.pem"
	}
	configure := func(name, text, extra string) string {
		address := testenv.FreeAddress(r.t)
		r.proxies[scheme] = append(r.proxies[scheme], measuredProxy{name, address})
		text = strings.Replace(text, "EXTRA", extra, 1)
		values := strings.NewReplacer("NAME", name, "SCHEME", scheme,
			"DIR", dir, "LISTEN", address, "SSL", ssl, "CRT", crt, "FIRST", servers[0], "SECOND", servers[1])
		testenv.WriteFiles(r.t, dir, map[string]string{name: values.Replace(text)})
		return filepath.Join(dir, name)
	}
	testenv.WriteFiles(r.t, dir, map[string]string{"both.pem": r.cert + r.key})
	nginx, haproxy := testenv.Tool(r.t, "nginx"), testenv.Tool(r.t, "haproxy")
	r.spawn(exec.Command(nginx, "-e", "stderr", "-c", configure("nginx", plainNginxConf, bareNginx)))
	r.spawn(exec.Command(nginx, "-e", "stderr", "-c", configure("equal-nginx", plainNginxConf, equalNginx)))
	r.spawn(exec.Command(haproxy, "-f", configure("haproxy", haproxyConf, bareHAProxy)))
	r.spawn(exec.Command(haproxy, "-f", configure("equal-haproxy", haproxyConf, equalHAProxy)))
	if *throughputKamal != "" {
		r.startKamal(scheme, dir, servers)
	}
}

func (r *throughputRig) startKamal(scheme, dir string, servers []string) {
	command := func(args ...string) *exec.Cmd {
		cmd := exec.Command(*throughputKamal, args...)
		cmd.Env = []string{"HOME=" + dir, "XDG_RUNTIME_DIR=" + dir}
		return cmd
	}
	run := []string{"run"}
	for _, listener := range []string{"http", "https"} {
		address := testenv.FreeAddress(r.t)
		_, port, _ := net.SplitHostPort(address)
		run = append(run, "--"+listener+"-port", port)
		if listener == scheme {
			r.proxies[scheme] = append(r.proxies[scheme], measuredProxy{"kamal", address})
		}
	}
	r.spawn(command(run...))
	deploy := []string{"deploy", "app", "--target", strings.Join(servers, ","), "--host", scheme + ".localhost"}
	if pem := dir + "/both.pem"; scheme == "https" {
		deploy = append(deploy, "--tls", "--tls-certificate-path", pem, "--tls-private-key-path", pem)
	}
	r.eventually("configure kamal-proxy", func() string {
		if out, err := command(deploy...).CombinedOutput(); err != nil {
			return fmt.Sprintf("%v: %s", err, out)
		}
		return ""
	})
}

// spawn runs a proxy until the benchmark ends, with its standard output in a file.
func (s pathSite) spawn(cmd *exec.Cmd) {
	log, err := os.Create(filepath.Join(s.t.TempDir(), "log"))
	s.check(err)
	defer log.Close()
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, os.Stderr, demo.ChildProcess(syscall.SIGTERM)
	s.check(cmd.Start())
	s.t.Cleanup(func() {
		s.check(cmd.Process.Signal(syscall.SIGTERM))
		_ = cmd.Wait() // reports the signal
	})
}

func (r *throughputRig) awaitProxy(p measuredProxy, scheme string, trust *tls.Config) {
	req, err := http.NewRequestWithContext(r.ctx, http.MethodGet, scheme+"://"+p.address, nil)
	r.check(err)
	req.Host = scheme + ".localhost"
	r.eventually("wait for "+p.name, func() string {
		resp, err := (&http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}).RoundTrip(req)
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		return strings.TrimPrefix(resp.Status, "200 OK")
	})
}

func compareProxies(b *testing.B, proxies []measuredProxy, scheme, size string) {
	results := map[string][]float64{}
	record := func(unit string, value float64) { results[unit] = append(results[unit], value) }
	for b.Loop() {
		rates := map[string]float64{}
		for _, p := range proxies {
			_, port, _ := net.SplitHostPort(p.address)
			rate, p99 := runWrk(b, fmt.Sprintf("%s://%[1]s.localhost:%s/%s", scheme, port, size))
			rates[p.name] = rate
			record(p.name+"-req/s", rate)
			record(p.name+"-p99-ms", p99.Seconds()*1000)
		}
		for name, rate := range rates {
			if name != "ours" {
				record("ours/"+name, rates["ours"]/rate)
			}
		}
		proxies = slices.Concat(proxies[1:], proxies[:1])
	}
	for unit, values := range results {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
	}
	b.ReportMetric(0, "ns/op")
}

var wrkResult = regexp.MustCompile(`(?s)\n +99% +(\S+).*Requests/sec: +(\S+)`)

func runWrk(b *testing.B, url string) (rate float64, p99 time.Duration) {
	out, err := exec.CommandContext(b.Context(), testenv.Tool(b, "wrk"), "--threads", "1", "--connections", "32",
		"--duration", fmt.Sprint(throughputTurn.Seconds()), "--latency", "--script", "testdata/loopback.lua",
		url).CombinedOutput()
	text := string(out)
	match := wrkResult.FindStringSubmatch(text)
	if err != nil || match == nil || strings.Contains(text, "Non-2xx") || strings.Contains(text, "Socket errors") {
		b.Fatalf("wrk: %v\n%s", err, text)
	}
	if p99, err = time.ParseDuration(match[1]); err == nil {
		rate, err = strconv.ParseFloat(match[2], 64)
	}
	if err != nil {
		b.Fatalf("wrk: %v\n%s", err, text)
	}
	return rate, p99
}

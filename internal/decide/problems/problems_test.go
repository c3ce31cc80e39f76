package problems_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// healthy returns a cluster of two hosts with three instances of a service, a
// database with backups, and a certificate.
func healthy() problems.View {
	c := state.New()
	c.ID, c.Time = "c1", now
	c.Spec = state.Spec{Revision: 4, Services: map[string]state.Service{
		"web": {Name: "web", Hash: "w1", Ingress: &lbconfig.Ingress{Hosts: []string{"www.example.com"}, TLS: lbconfig.TLSAuto}},
		"db":  {Name: "db", Hash: "d1", Stateful: true, Backup: &state.Backup{Engine: "postgres", Schedule: "0 3 * * *", Verify: "0 4 * * 0"}},
	}}
	for _, name := range []string{"a", "b"} {
		c.Hosts = c.Hosts.Put(name, state.Host{Name: name, Format: state.Format})
	}
	c.Scales = c.Scales.Put("web", state.Scale{Service: "web", Desired: 3}).Put("db", state.Scale{Service: "db", Desired: 1})
	for n := 1; n <= 3; n++ {
		put(&c, state.Instance{Service: "web", Slot: n, Host: "a", Phase: state.Ready, PhaseAt: now.Add(-time.Hour)})
	}
	put(&c, state.Instance{Service: "db", Slot: 1, Host: "a", Phase: state.Ready, PhaseAt: now.Add(-time.Hour)})
	c.Certificates = c.Certificates.Put("www.example.com", state.Certificate{
		Name: "www.example.com", CA: "https://ca.example.com", NotBefore: now, RenewAt: now.AddDate(0, 2, 0), NotAfter: now.AddDate(0, 3, 0),
	})
	backup := state.BackupRecord{ID: "db-1", Service: "db", Began: now.Add(-time.Hour), Copies: []string{"/backups"}, Verified: now}
	c.Backups = c.Backups.Put(state.BackupKey("db", backup.ID), backup)
	return problems.View{Now: now, Cluster: c, Host: "a", Connected: true}
}

func put(c *state.Cluster, i state.Instance) {
	i.Name = state.InstanceName(i.Service, i.Slot)
	i.ID = state.InstanceID(i.Service, i.Slot, 1)
	c.Instances = c.Instances.Put(i.ID, i)
}

// unhealthy makes the first n instances of web fail their health check.
func unhealthy(v *problems.View, n int) {
	for slot := 1; slot <= n; slot++ {
		put(&v.Cluster, state.Instance{Service: "web", Slot: slot, Host: "a", Phase: state.Ready, PhaseAt: now.Add(-time.Hour), Unhealthy: "connection refused", UnhealthySince: now.Add(-time.Minute)})
	}
}

func host(v *problems.View, change func(*state.Host)) {
	h, _ := v.Cluster.Hosts.Get("b")
	change(&h)
	v.Cluster.Hosts = v.Cluster.Hosts.Put(h.Name, h)
}

// facts modifies the facts of host a.
func facts(v *problems.View, change func(*problems.Facts)) {
	f := v.Facts["a"]
	change(&f)
	v.Facts = map[string]problems.Facts{"a": f}
}

func check(v *problems.View, c problems.Check) {
	facts(v, func(f *problems.Facts) { f.Checks = append(f.Checks, c) })
}

// raise adds alerts as if their problems had lasted long enough.
func raise(v *problems.View, all ...state.Alert) {
	for _, a := range all {
		a.Severity, a.Since = state.SeverityWarning, now.Add(-time.Hour)
		v.Cluster.Alerts = v.Cluster.Alerts.Put(a.ID(), a)
	}
}

// clients sets the requests and errors per second of each instance of web.
func clients(v *problems.View, requests, errors float64) {
	v.Samples = map[string]autoscale.Sample{}
	for i := range v.Cluster.Replicas("web") {
		v.Samples[i.ID] = autoscale.Sample{Instance: i.ID, Errors: errors, Use: autoscale.Use{autoscale.Requests: requests, autoscale.LatencyP95: 2}}
	}
	n := float64(len(v.Samples))
	traffic.EncodeSample(v.Samples, "web", autoscale.Sample{Errors: n * errors, Use: autoscale.Use{autoscale.Requests: n * requests, autoscale.LatencyP95: 2}})
}

// uneven puts one instance of web near its limit, with the given multiple of
// the others' requests.
func uneven(v *problems.View, m autoscale.Metric, requests float64) {
	clients(v, 10, 0)
	raise(v, state.Alert{Key: "imbalance", Subject: "service web"})
	for i := range v.Cluster.Replicas("web") {
		s := v.Samples[i.ID]
		s.Use[m] = .2
		if i.Slot == 1 {
			s.Use[m] = .9
			s.Use[autoscale.Requests] *= requests
		}
		v.Samples[i.ID] = s
	}
}

func job(v *problems.View, run state.JobRun) {
	v.Cluster.Spec.Services["migrate"] = state.Service{Name: "migrate", Hash: "m1", Job: &state.Job{Attempts: 1}}
	v.Cluster.Scales = v.Cluster.Scales.Put("migrate", state.Scale{Service: "migrate", Desired: 1})
	v.Cluster.Jobs = v.Cluster.Jobs.Put("migrate", run)
}

func line(v *problems.View, l state.BackupLine) {
	v.Cluster.BackupLines = v.Cluster.BackupLines.Put("db", l)
}

func TestFindProblems(t *testing.T) {
	failed := state.Streak{Count: 2, Last: now, Reason: "disk full"}
	for _, tc := range []struct {
		name  string
		wrong func(*problems.View)
		want  []string
	}{
		{"nothing", func(*problems.View) {}, nil},
		{"a job that has completed", func(v *problems.View) { job(v, state.JobRun{State: state.JobCompleted}) }, nil},
		{"a job that has failed", func(v *problems.View) { job(v, state.JobRun{State: state.JobFailed, Why: "exit code 3"}) }, []string{
			"error service migrate: migrate has failed: exit code 3",
		}},
		{"nothing serves", func(v *problems.View) {
			for n := 1; n <= 3; n++ {
				put(&v.Cluster, state.Instance{Service: "web", Slot: n, Host: "a", Phase: state.Starting})
			}
		}, []string{"error service web: web is down: no instance is ready yet"}},
		{"nothing serves because it keeps failing", func(v *problems.View) {
			for n := 1; n <= 3; n++ {
				put(&v.Cluster, state.Instance{Service: "web", Slot: n, Host: "a", Phase: state.Failed})
			}
			v.Cluster.Failures = v.Cluster.Failures.Put("web", state.FailureStreak{Service: "web", Count: 3, Last: now, Retry: now.Add(2 * time.Second), Reason: "exit code 1"})
			v.Pending = map[string]string{"web": "failure 3 in a row, next attempt at 03:04:07: exit code 1"}
		}, []string{"error service web: web is down: exit code 1 (3 failures in a row, next attempt in 2s)"}},
		{"one is missing", func(v *problems.View) {
			put(&v.Cluster, state.Instance{Service: "web", Slot: 3, Host: "a", Phase: state.Failed})
			v.Pending = map[string]string{"web": "no suitable host: a is lost"}
		}, []string{"warning service web: web has 2 of 3 instances ready: no suitable host: a is lost"}},
		{"one does most of the work", func(v *problems.View) { uneven(v, autoscale.CPU, 10) }, []string{
			"warning service web: web-1 uses 90% of its CPU, the other instances of web 20%: it gets more requests",
		}},
		{"one does more with the same requests", func(v *problems.View) { uneven(v, autoscale.CPU, 1) }, []string{
			"warning service web: web-1 uses 90% of its CPU, the other instances of web 20%: it does not get more requests than they do",
		}},
		{"the memory of one has grown", func(v *problems.View) { uneven(v, autoscale.Memory, 1) }, []string{
			"warning service web: web-1 uses 90% of its memory, the other instances of web 20%: steadily growing memory may be a leak",
		}},
		{"one is just starting", func(v *problems.View) {
			put(&v.Cluster, state.Instance{Service: "web", Slot: 3, Host: "a", Phase: state.Starting})
		}, []string{"warning service web: web has 2 of 3 instances ready"}},
		{"an old failure that is over", func(v *problems.View) {
			put(&v.Cluster, state.Instance{Service: "web", Slot: 3, Host: "a", Phase: state.Starting})
			v.Cluster.Failures = v.Cluster.Failures.Put("web", state.FailureStreak{Service: "web", Count: 3, Last: now.Add(-2 * time.Hour), Reason: "exit code 1"})
		}, []string{"warning service web: web has 2 of 3 instances ready"}},
		{"one is unhealthy", func(v *problems.View) { unhealthy(v, 1) },
			[]string{"warning service web: 1 of 3 instances of web failed health checks: web-1: connection refused"}},
		{"all are unhealthy", func(v *problems.View) { unhealthy(v, 3) },
			[]string{"error service web: all 3 instances of web are unhealthy: connection refused"}},
		{"too much load", func(v *problems.View) {
			raise(v, state.Alert{Key: "service_at_max", Subject: "service web"})
			v.Decisions = map[string]autoscale.Decision{"web": {From: 3, To: 3, Wanted: 7, Reason: autoscale.ReasonAtMax}}
		}, []string{"warning service web: web needs 7 instances but is limited to 3"}},
		{"too much load for the hosts", func(v *problems.View) {
			raise(v, state.Alert{Key: "host_full", Subject: "service web"})
			v.Decisions = map[string]autoscale.Decision{"web": {From: 3, To: 3, Wanted: 7, Reason: autoscale.ReasonHostFull}}
		}, []string{"warning service web: web needs 7 instances but stays at 3: no host has spare CPU"}},
		{"a bottleneck outside of the instances", func(v *problems.View) {
			raise(v, state.Alert{Key: "bottleneck", Subject: "service web"})
			v.Decisions = map[string]autoscale.Decision{"web": {From: 3, To: 3, Wanted: 3, Reason: autoscale.ReasonBottleneck}}
		}, []string{"warning service web: requests to web are waiting, and more instances did not serve more of them"}},
		{"a latency objective out of reach", func(v *problems.View) {
			raise(v, state.Alert{Key: "latency_unmet", Subject: "service web"})
			v.Decisions = map[string]autoscale.Decision{"web": {From: 3, To: 3, Wanted: 3, Reason: autoscale.ReasonLatencyUnmet}}
		}, []string{"warning service web: web misses its latency objective, and more instances did not change that"}},
		{"memory that more instances do not free", func(v *problems.View) {
			s := v.Cluster.Spec.Services["web"]
			s.Autoscale = &autoscale.Policy{Min: 1, Max: 9, Bands: autoscale.Bands{autoscale.Memory: {Above: 0.8, Below: 0.5}}}
			v.Cluster.Spec.Services["web"] = s
			v.Memory = map[string]capacity.Memory{"web": {NotShared: true, Use: 0.853}}
			raise(v, state.Alert{Key: "memory_not_shared", Subject: "service web"})
		}, []string{"warning service web: each instance of web uses 85% of its memory regardless of the instance count, so scaling out does not help"}},
		{"a leak", func(v *problems.View) {
			v.Memory = map[string]capacity.Memory{"web": {Leaks: []capacity.Leak{{Name: "web-1", Use: 0.8, PerHour: 0.05}, {Name: "web-2", Use: 0.85, PerHour: 0.05}}}}
			raise(v, state.Alert{Key: "leak", Subject: "service web"})
		}, []string{"warning service web: the memory of web-2 grows over time regardless of load (2 of its instances are affected): it uses 85% of its limit and will reach the limit in about 3h0m0s"}},
		{"hosts that will be full", func(v *problems.View) {
			v.FullAt = now.AddDate(0, 0, 9)
			raise(v, state.Alert{Key: "host_needed", Subject: "cluster"})
		}, []string{"info cluster: at the current growth rate, the cluster will run out of CPU around 2026-01-11"}},
		{"nginx refuses a site", func(v *problems.View) {
			host(v, func(h *state.Host) { h.RejectedSites = map[string]string{"web": "unknown directive"} })
			check(v, problems.Check{Name: "nginx", Severity: state.SeverityWarning, Detail: "one site is rejected"})
		}, []string{"warning service web: nginx on b rejected the configuration of web, so the previous configuration stays active: unknown directive"}},
		{"nginx cannot be reloaded", func(v *problems.View) {
			host(v, func(h *state.Host) { h.NginxError = "open() /var/log/nginx/app.log (30: Read-only file system)" })
		}, []string{"error host b: nginx on b cannot be updated and may send requests to instances that are gone: open() /var/log/nginx/app.log (30: Read-only file system)"}},
		{"a host is lost", func(v *problems.View) { host(v, func(h *state.Host) { h.Lost = now }) }, []string{"warning host b: host b is lost"}},
		{"no leader", func(v *problems.View) {
			v.Connected = false
			check(v, problems.Check{Name: "raft", Severity: state.SeverityError, Detail: "no leader is known"})
		}, []string{"error host a: a cannot reach a leader: containers keep running, but no changes can be made"}},
		{"a service by UDP on another host", func(v *problems.View) {
			facts(v, func(f *problems.Facts) { f.Linked = []string{"dns", "web"} })
			v.Cluster.Spec.Services["dns"] = state.Service{Name: "dns", Container: state.Container{Expose: []string{"53/tcp", "53/udp"}}}
			v.Cluster.Scales = v.Cluster.Scales.Put("dns", state.Scale{Service: "dns"})
		}, []string{"warning host a: instances on a cannot reach dns at 53/udp: it runs on other hosts, and only TCP is relayed between hosts"}},
		{"a clock is off", func(v *problems.View) { v.Skew = map[string]time.Duration{"b": -time.Minute} },
			[]string{"warning host b: the clock of b is 1m0s behind the cluster's time"}},
		{"a wrong file", func(v *problems.View) { host(v, func(h *state.Host) { h.SpecError = "line 3: unknown key" }) },
			[]string{"warning host b: the compose file on b was rejected, revision 4 stays active: line 3: unknown key"}},
		{"a paused rollout", func(v *problems.View) {
			v.Cluster.Rollout = state.Rollout{Revision: 4, Paused: true}
			v.Cluster.Releases = v.Cluster.Releases.Put(state.ReleaseKey(4), state.Release{Revision: 4, Why: "web-3 failed"})
		}, []string{"warning revision 4: the rollout of revision 4 is paused: web-3 failed"}},
		{"no certificate", func(v *problems.View) {
			v.Cluster.Certificates = state.Table[state.Certificate]{}
			v.Cluster.CertOrders = v.Cluster.CertOrders.Put("www.example.com", state.CertOrder{Name: "www.example.com", Failures: 1, Challenge: "http-01", Error: "404"})
		}, []string{"error certificate www.example.com: www.example.com has no certificate: http-01 failed: 404"}},
		{"a certificate that is not renewed", func(v *problems.View) { v.Now = now.AddDate(0, 2, 20) },
			[]string{"warning certificate www.example.com: the certificate for www.example.com expires on 2026-04-02"}},
		{"an expired certificate", func(v *problems.View) { v.Now = now.AddDate(0, 4, 0) },
			[]string{"error certificate www.example.com: the certificate for www.example.com has expired"}},
		{"a failed backup", func(v *problems.View) { line(v, state.BackupLine{Backup: failed, RestoreTest: failed}) },
			[]string{"warning backups of db: the last backup of db failed: disk full"}},
		{"a backup that shrank", func(v *problems.View) {
			r := state.BackupRecord{ID: "db-2", Service: "db", Began: now, Drop: &state.BackupDrop{Previous: "db-1", Rows: 500, InRows: true}}
			v.Cluster.Backups = v.Cluster.Backups.Put(state.BackupKey("db", r.ID), r)
		}, []string{"warning backups of db: the backups of db shrank from 500 to 0 rows; pruning is paused"}},
		{"a failed drill", func(v *problems.View) { line(v, state.BackupLine{RestoreTest: failed}) },
			[]string{"warning backups of db: the last restore test of db failed: disk full"}},
		{"a backup that is late", func(v *problems.View) { line(v, state.BackupLine{Next: now.Add(-time.Hour)}) },
			[]string{"warning backups of db: a backup of db has been overdue since 2026-01-02T02:04:05Z"}},
		{"a database that does not answer", func(v *problems.View) {
			check(v, problems.Check{Name: "database:db-1", Severity: state.SeverityError, Detail: "connection refused"})
		}, []string{"error database db-1: database db-1 is not responding: connection refused"}},
		{"a host that cannot be measured", func(v *problems.View) {
			check(v, problems.Check{Name: "system", Severity: state.SeverityWarning, Detail: "no /proc"})
		}, []string{"warning host a: system on a: no /proc"}},
		{"a moment of too much load, and of errors", func(v *problems.View) {
			v.Decisions = map[string]autoscale.Decision{"web": {From: 3, To: 3, Wanted: 7, Reason: autoscale.ReasonAtMax}}
			facts(v, func(f *problems.Facts) { f.Use = problems.Use{CPU: 1, Memory: 1, Disk: 1} })
			clients(v, 10, 10)
		}, nil},
		{"most requests have failed for seconds", func(v *problems.View) {
			clients(v, 10, 8)
			failingFor(v, 6*time.Second)
		}, []string{"error service web: 80% of requests to web fail"}},
		{"some requests have failed for seconds", func(v *problems.View) {
			clients(v, 10, 2)
			failingFor(v, 6*time.Second)
		}, nil},
		{"some requests have failed since a host was lost", func(v *problems.View) {
			clients(v, 10, 2)
			failingFor(v, 6*time.Second)
			host(v, func(h *state.Host) { h.Lost = now.Add(-6 * time.Second) })
		}, []string{"warning host b: host b is lost", "error service web: 20% of requests to web fail"}},
		{"some requests fail long after a host was lost", func(v *problems.View) {
			clients(v, 10, 2)
			failingFor(v, 6*time.Second)
			host(v, func(h *state.Host) { h.Lost = now.Add(-time.Hour) })
		}, []string{"warning host b: host b is lost"}},
		{"the rare requests of an idle service fail", func(v *problems.View) {
			clients(v, 0.2, 0.2)
			failingFor(v, 6*time.Second)
		}, nil},
		{"errors and slow answers", func(v *problems.View) {
			v.Cluster.Spec.Alerts = map[string]state.AlertRule{"latency": {Above: 1.5}}
			clients(v, 10, 1)
			raise(v, state.Alert{Key: "error_ratio", Subject: "service web"}, state.Alert{Key: "latency", Subject: "service web"})
		}, []string{"error service web: 10% of requests to web fail", "warning service web: the p95 latency of web is 2s"}},
		{"a full disk", func(v *problems.View) {
			facts(v, func(f *problems.Facts) { f.Use.Disk = 0.95 })
			raise(v, state.Alert{Key: "host_disk", Subject: "host a"})
		}, []string{"warning host a: a uses 95% of its disk"}},
		{"what was raised and cannot be measured here", func(v *problems.View) {
			raise(v, state.Alert{Key: "host_cpu", Subject: "host b", Summary: "b uses 99% of its CPU"})
		}, []string{"warning host b: b uses 99% of its CPU"}},
		{"nginx is down", func(v *problems.View) {
			check(v, problems.Check{Name: "nginx", Severity: state.SeverityError, Detail: "connection refused"})
		}, []string{"error host a: nginx on a is not responding: connection refused"}},
		{"nginx is full", func(v *problems.View) {
			check(v, problems.Check{Name: "nginx_full", Severity: state.SeverityWarning, Detail: "a worker has used all 768 worker_connections"})
		}, []string{"warning host a: nginx on a is refusing requests: a worker has used all 768 worker_connections"}},
		{"large packets are lost", func(v *problems.View) {
			check(v, problems.Check{Name: "path_mtu", Severity: state.SeverityWarning, Detail: "only small packets get through to b"})
		}, []string{"warning host a: the network of a drops large packets: only small packets get through to b"}},
		{"the connection table fills", func(v *problems.View) {
			check(v, problems.Check{Name: "conntrack_full", Severity: state.SeverityWarning, Detail: "7500 of 8192 entries are in use"})
		}, []string{"warning host a: the kernel's connection table on a is nearly full: 7500 of 8192 entries are in use"}},
		{"the engine is down", func(v *problems.View) {
			check(v, problems.Check{Name: "engine", Severity: state.SeverityError, Detail: "connection refused"})
		}, []string{"error host a: the container engine on a is not responding: connection refused"}},
		{"the image of an instance is gone", func(v *problems.View) {
			check(v, problems.Check{Name: "image:acme/web:1.4", Severity: state.SeverityWarning, Detail: "web-1 uses it"})
		}, []string{"warning image acme/web:1.4: image acme/web:1.4 is missing on a: web-1 uses it"}},
		{"a daemon that is stuck", func(v *problems.View) {
			facts(v, func(f *problems.Facts) { f.Stalled = "the last planning round was 40s ago" })
		}, []string{"error host a: the daemon on a is stuck: the last planning round was 40s ago"}},
		{"what a lost host said", func(v *problems.View) {
			v.Facts = map[string]problems.Facts{"b": {Stalled: "long ago"}, "c": {Stalled: "it was removed"}}
			host(v, func(h *state.Host) { h.Lost = now })
		}, []string{"warning host b: host b is lost"}},
		{"one that crashes again and again, and is ready at the moment", func(v *problems.View) {
			v.Cluster.Failures = v.Cluster.Failures.Put("web", state.FailureStreak{Service: "web", Count: 4, Last: now.Add(-time.Minute), Retry: now.Add(-30 * time.Second), Reason: "exit code 1"})
		}, []string{"warning service web: web failed 4 times in a row: exit code 1"}},
		{"a receiver without its notifications", func(v *problems.View) {
			v.Receivers = map[string]problems.Failure{"ops": {Reason: "status 404"}}
			raise(v, state.Alert{Key: "notification_failing", Subject: "receiver ops"})
		}, []string{"warning receiver ops: ops is not receiving notifications: status 404"}},
		{"the worst comes first", func(v *problems.View) { line(v, state.BackupLine{RestoreTest: failed}); unhealthy(v, 3) }, []string{
			"error service web: all 3 instances of web are unhealthy: connection refused",
			"warning backups of db: the last restore test of db failed: disk full",
		}},
		{"a lost host comes before the worst", func(v *problems.View) { host(v, func(h *state.Host) { h.Lost = now }); unhealthy(v, 3) },
			[]string{"warning host b: host b is lost", "error service web: all 3 instances of web are unhealthy: connection refused"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			v := healthy()
			tc.wrong(&v)
			var got []string
			for _, p := range problems.Find(v) {
				got = append(got, fmt.Sprintf("%s %s: %s", p.Severity, p.Subject, p.Summary))
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("problems (-want +got):\n%s", diff)
			}
		})
	}
}

// A crash loop starts at the first failure of the streak. An outage starts when
// the last instance stopped serving.
func TestProblemStartTimes(t *testing.T) {
	v := healthy()
	v.Cluster.Instances = state.Table[state.Instance]{}
	put(&v.Cluster, state.Instance{Service: "db", Slot: 1, Host: "a", Phase: state.Ready})
	for seq, e := range []state.Event{
		{Kind: state.EventInstanceReady, Service: "web"},
		{Kind: state.EventInstanceFailed, Service: "web", Failures: 1},
		{Kind: state.EventInstanceFailed, Service: "db", Failures: 1},
		{Kind: state.EventInstanceFailed, Service: "web", Failures: 2},
	} {
		e.Seq, e.At = uint64(seq), now.Add(time.Duration(seq)*time.Second)
		v.Cluster.Events = v.Cluster.Events.Put(fmt.Sprintf("%016x", seq), e)
	}
	all := problems.Find(v)
	if len(all) != 1 || !all[0].Since.Equal(now.Add(time.Second)) {
		t.Errorf("problems %+v", all)
	}
}

// failingFor records when the requests to web began to fail.
func failingFor(v *problems.View, d time.Duration) {
	id := state.Alert{Key: string(problems.ErrorRatio), Subject: "service web"}.ID()
	v.Cluster.Onsets = v.Cluster.Onsets.Put(id, state.Onset{Since: v.Now.Add(-d)})
}

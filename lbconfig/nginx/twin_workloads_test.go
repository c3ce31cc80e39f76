package nginx_test

import (
	"crypto/rand"
	"fmt"
	"math"
	mathrand "math/rand/v2"
	"strings"
	"time"
)

// A workload has usual visitors, and an event between these seconds.
const eventFrom, eventTo = 15.0, 75.0

// workload is a generated site with its traffic.
type workload struct {
	random                    *mathrand.Rand
	kind, server              string
	hosts, instances, workers int
	// work is the seconds for which a page needs a worker, and usual the visitors' requests per second.
	work, usual float64
	patience    float64
	requests    []planned
}

// planned is a request that both twins get.
type planned struct {
	class, path  string
	at, patience float64
	// client is the last byte of the sender's address.
	client byte
	// host is the index of an nginx, or -1 for a caller that uses an instance directly.
	host int
	// repeats makes the client send the request again after each response, until the event ends.
	repeats bool
}

var workloadKinds = []struct {
	name     string
	generate func(*workload)
}{
	{"crawler", (*workload).crawler}, {"overload", (*workload).overload}, {"batch", (*workload).batch},
	{"crawler", (*workload).crawler}, {"dependency", (*workload).dependency}, {"surge", (*workload).surge},
	{"crawler", (*workload).crawler}, {"launch", (*workload).launch}, {"overload", (*workload).overload},
	{"burst", (*workload).burst},
}

// newWorkload returns the workload of a seed. Every third one has three hosts.
func newWorkload(seed int) *workload {
	kind := workloadKinds[seed%len(workloadKinds)]
	w := &workload{random: mathrand.New(mathrand.NewPCG(uint64(seed), 0)), kind: kind.name, hosts: 1}
	if seed%3 == 0 {
		w.hosts = 3
	}
	w.server = []string{"gunicorn", "node"}[w.random.IntN(2)]
	w.instances, w.workers = 2+w.random.IntN(2), 2+2*w.random.IntN(2)
	w.work = float64(w.instances*w.workers) / w.between(25, 60)
	w.usual, w.patience = w.capacity()*w.between(0.25, 0.6), w.between(5, 12)
	kind.generate(w)
	return w
}

func (w *workload) String() string {
	return fmt.Sprintf("%s on %d hosts, %s %dx%d, %.0f of %.0f/s, patience %.0fs",
		w.kind, w.hosts, w.server, w.instances, w.workers, w.usual, w.capacity(), w.patience)
}

func (w *workload) capacity() float64 { return float64(w.instances*w.workers) / w.work }

func (w *workload) between(low, high float64) float64 {
	return low * math.Pow(high/low, w.random.Float64())
}

// query returns the query of a request whose work varies by up to half.
func (w *workload) query(work, wait float64) string {
	return fmt.Sprintf("?work=%.4f&wait=%.3f", work*(0.5+w.random.Float64()), wait)
}

func (w *workload) arrive(from, to, rate float64, next func(at float64) planned) {
	for at := from + w.random.ExpFloat64()/rate; at < to; at += w.random.ExpFloat64() / rate {
		p := next(at)
		p.at = at
		w.requests = append(w.requests, p)
	}
}

func (w *workload) visitor(class, path string) planned {
	return planned{class: class, path: path, patience: w.patience, client: byte(1 + w.random.IntN(200)), host: w.random.IntN(w.hosts)}
}

func (w *workload) pageWith(work, wait float64) planned {
	paths := []string{"/", "/", "/cart", "/search", fmt.Sprint("/items/", w.random.IntN(1000))}
	return w.visitor("pages", paths[w.random.IntN(len(paths))]+w.query(work, wait))
}

func (w *workload) page(float64) planned { return w.pageWith(w.work, 0) }

func (w *workload) visitors() { w.arrive(0, eventTo+5, w.usual, w.page) }

// crawler requests a slow route with random IDs, from one address or from many, through one host or all.
func (w *workload) crawler() {
	w.instances, w.workers, w.work, w.usual, w.patience = 3, 4, 0.06, 15, 5
	w.visitors()
	patience, hasOneAddress, hasOneHost := w.between(5, 20), w.random.IntN(3) > 0, w.random.IntN(2) == 0
	w.arrive(eventFrom, eventTo, w.between(10, 31), func(float64) planned {
		p := w.visitor("crawler", "/archive/"+strings.ToLower(rand.Text()[:8])+w.query(2, 0))
		if p.patience = patience; hasOneAddress {
			p.client = 250
		}
		if hasOneHost {
			p.host = 0
		}
		return p
	})
}

func (w *workload) overload() {
	w.visitors()
	w.arrive(eventFrom, eventTo, w.capacity()*w.between(1.5, 4)-w.usual, w.page)
}

// surge exceeds the capacity for so short a time that a plain nginx loses no client.
func (w *workload) surge() {
	w.visitors()
	factor := w.between(1.2, 2)
	w.arrive(eventFrom, eventFrom+0.6*w.patience/(factor-1), factor*w.capacity()-w.usual, w.page)
}

// burst is such a surge of one client.
func (w *workload) burst() {
	w.visitors()
	over := w.between(1, 5)
	w.arrive(eventFrom, eventFrom+over, w.capacity()*w.patience*w.between(0.3, 0.6)/over, func(float64) planned {
		p := w.visitor("webhooks", "/hook"+w.query(w.work, 0))
		p.client = 250
		return p
	})
}

// batch has callers that bypass nginx and keep the workers busy.
func (w *workload) batch() {
	w.visitors()
	for range int((w.capacity() - w.usual) * w.patience * w.between(0.2, 0.5) / 2) {
		job := planned{class: "job", path: "/job" + w.query(2*w.work, 0), at: eventFrom, patience: 60, client: 250, host: -1, repeats: true}
		w.requests = append(w.requests, job)
	}
}

// dependency slows down during a surge.
func (w *workload) dependency() {
	w.server = "node"
	slow, ramp := w.between(0.7, w.patience/3), w.between(1, 30)
	page := func(at float64) planned { return w.pageWith(w.work/20, w.work+slow*min(1, max(0, at-eventFrom)/ramp)) }
	w.arrive(0, eventTo, w.usual, page)
	w.arrive(eventFrom, eventTo, w.usual*w.between(0.5, 2), page)
}

// launch makes a feature popular that waits for another API.
func (w *workload) launch() {
	w.server = "node"
	w.visitors()
	slow := w.between(1, 8)
	w.arrive(eventFrom, eventTo, w.between(5, 40), func(float64) planned {
		p := w.visitor("calls", "/ask"+w.query(w.work/50, slow))
		p.patience += slow
		return p
	})
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

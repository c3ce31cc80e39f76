package telemetry

import (
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// databaseMaxAge is how long a database's sample applies after its host last reported on it.
const databaseMaxAge = 3 * time.Minute

// poolPeakFor is how long the largest size of a connection pool counts. Pools shrink while they are idle and
// after a restart of the database, and grow back in the surge that also adds instances.
const poolPeakFor = 10 * time.Minute

// databaseSamples is keyed by the names of the database and its instance.
type databaseSamples map[string]databaseSample

// databaseSample is the latest successful sample of a database server.
type databaseSample struct {
	sample   exchange.Database
	reported time.Time
	// usage is computed once, from the instances that ran when the sample arrived.
	usage *plan.ConnectionUsage
	// pools holds the pool sizes of the samples within poolPeakFor.
	pools []poolSize
	// sockets is the number of the server's sockets when the sample arrived, or 0 if it is unknown.
	sockets int
	// grown maps service name to the size that its pools have reached since the sample.
	grown map[string]int
	// count belongs to the latest count of the server's sockets.
	count socketCount
	// refuses is set if the latest query failed for lack of connections.
	refuses bool
}

// socketCount is what was known about a server's clients while one count of its sockets was the latest.
type socketCount struct {
	at time.Time
	// instances maps service name to its most connected instances. An instance that has stopped since is in the count.
	instances map[string]int
	// growing is the set of services whose pools the count has shown to be larger than before.
	growing map[string]bool
}

// poolSize is the number of connections that one instance of a service held.
type poolSize struct {
	at          time.Time
	service     string
	connections int
}

// record stores a host's samples and drops expired ones. After a failure the previous sample stays,
// because a database that has run out of connections cannot be queried.
func (all databaseSamples) record(now time.Time, samples []exchange.Database) {
	maps.DeleteFunc(all, func(_ string, d databaseSample) bool { return now.Sub(d.reported).Abs() > databaseMaxAge })
	for _, d := range samples {
		key := d.Name + " " + d.Instance
		known := all[key]
		if d.Error == "" && !d.At.Equal(known.sample.At) {
			known.sample = d
			known.usage = nil
		}
		known.refuses = d.Refuses()
		if known.reported = now; known.sample.Limit() > 0 {
			all[key] = known
		}
	}
}

// connectionUsage returns the usage of each database server with a connection limit.
func (k *Collector) connectionUsage(c state.Cluster) (all []plan.ConnectionUsage) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(k.databases)) {
		d := k.databases[key]
		server := k.serverSample(c, d.sample)
		if d.usage == nil {
			d.usage = attributeConnections(c, d.sample)
			d.applyPoolPeaks()
			d.sockets, d.grown = server.Sockets, map[string]int{}
		}
		if d.count.instances == nil || !d.count.at.Equal(server.At) || server.Sockets == 0 {
			d.count = socketCount{at: server.At, instances: map[string]int{}, growing: map[string]bool{}}
		}
		k.databases[key] = d
		all = append(all, k.currentUsage(c, d, server.Sockets))
	}
	return all
}

// serverSample returns the latest sample of a database server's container, or zero if it has no recent one.
func (k *Collector) serverSample(c state.Cluster, d exchange.Database) autoscale.Sample {
	for i := range c.Of(d.Name) {
		if s := k.latest[i.ID]; i.Name == d.Instance && k.now().Sub(s.At).Abs() <= workMaxAge {
			return s
		}
	}
	return autoscale.Sample{}
}

// currentUsage updates a sample's usage with the server's sockets, which are counted every second. A pool that opens
// connections on demand grows in the first moments of a surge, before the next sample and before the scale-out.
func (k *Collector) currentUsage(c state.Cluster, d databaseSample, sockets int) plan.ConnectionUsage {
	usage := *d.usage
	usage.PerInstance, usage.MayReach = maps.Clone(usage.PerInstance), map[string]int{}
	open := d.sample.Connections
	if d.sockets > 0 && sockets > 0 {
		open += sockets - d.sockets
	}
	usage.Open = open
	usage.Exhausted = d.refuses || open >= usage.Limit
	unexplained := open - usage.Other
	connected := func(service string) int {
		d.count.instances[service] = max(d.count.instances[service], connectedInstances(c, service))
		return d.count.instances[service]
	}
	for name, each := range usage.PerInstance {
		usage.PerInstance[name] = max(each, d.grown[name])
		unexplained -= usage.PerInstance[name] * connected(name)
	}
	for _, name := range slices.Sorted(maps.Keys(c.Spec.Services)) {
		frames := k.frames.Frames(name)
		isClient := usage.PerInstance[name] > 0 || state.RefersTo(c.For(usage.Database).Spec, name, usage.Database)
		if (unexplained <= 0 && !d.count.growing[name]) || len(frames) == 0 || !isClient {
			continue
		}
		// A pool grows only for requests in flight.
		instances := max(1, connected(name))
		inFlight := int(frames[len(frames)-1].Use[autoscale.InFlight]) / instances
		if more := min(unexplained/instances, inFlight-usage.PerInstance[name]); more > 0 {
			usage.PerInstance[name] += more
			d.grown[name], d.count.growing[name] = usage.PerInstance[name], true
			unexplained -= more * instances
		}
		if d.count.growing[name] {
			// Its limit shows only once the pool has stopped growing.
			usage.MayReach[name] = min(inFlight, 2*usage.PerInstance[name])
		}
	}
	usage.Other += max(0, unexplained)
	return usage
}

// connectedInstances counts the instances of a service that may hold connections.
func connectedInstances(c state.Cluster, service string) (count int) {
	for i := range c.Of(service) {
		if isConnected(i) {
			count++
		}
	}
	return count
}

func isConnected(i state.Instance) bool {
	return i.Phase != state.Assigned && (i.Active() || i.Phase == state.Parked || i.Phase == state.Draining)
}

// applyPoolPeaks records the pool sizes of a new usage, and raises them to their recent peaks.
func (d *databaseSample) applyPoolPeaks() {
	d.pools = slices.DeleteFunc(d.pools, func(p poolSize) bool { return d.sample.At.Sub(p.at).Abs() > poolPeakFor })
	for service, n := range d.usage.PerInstance {
		// The pools of an exhausted server are smaller than they would be.
		if d.sample.Connections >= d.sample.Limit() {
			n = max(n, d.grown[service])
		}
		d.pools = append(d.pools, poolSize{d.sample.At, service, n})
	}
	for _, p := range d.pools {
		d.usage.PerInstance[p.service] = max(d.usage.PerInstance[p.service], p.connections)
	}
}

// attributeConnections divides a database's connections among the services. The server can
// identify only the instances that connect directly. Relayed connections go first to the other
// instances of those services, and then evenly to the other services that refer to the database.
func attributeConnections(c state.Cluster, d exchange.Database) *plan.ConnectionUsage {
	usage := &plan.ConnectionUsage{Database: d.Name, Limit: d.Limit(), Other: d.Connections, PerInstance: map[string]int{}}
	hosts := map[string]bool{}
	identified := map[string]bool{}
	relayed := 0
	for h := range c.Hosts.Values() {
		hosts[h.Address] = d.Instance == ""
	}
	proxied := c.For(d.Name).Spec.Services[d.Name].HasStandby()
	for _, client := range d.Clients {
		switch {
		case client.Service != "":
			usage.PerInstance[client.Service] = max(usage.PerInstance[client.Service], client.Connections)
			usage.Other -= client.Connections
			identified[client.Instance] = true
		case client.OtherHosts || hosts[client.Address] || (proxied && client.Address != ""):
			relayed += client.Connections
		}
	}
	usage.Other -= relayed
	var presumed []string
	for i := range c.Instances.Values() {
		direct := d.Instance != "" && i.Host == d.Host && !proxied
		if direct || identified[i.Name] || i.Service == d.Name || !isConnected(i) {
			continue
		}
		if each := usage.PerInstance[i.Service]; each > 0 {
			relayed = max(0, relayed-each)
		} else if state.RefersTo(c.For(d.Name).Spec, i.Service, d.Name) {
			presumed = append(presumed, i.Service)
		}
	}
	if len(presumed) == 0 {
		usage.Other += relayed
	}
	for _, service := range presumed {
		usage.PerInstance[service] = (relayed + len(presumed) - 1) / len(presumed)
	}
	return usage
}

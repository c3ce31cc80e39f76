package problems

import (
	"fmt"

	"github.com/supervisord/supervisord/internal/state"
)

// InstancesAvoided means that nginx avoids some ready instances, because their requests fail, hang or are slow.
const InstancesAvoided Key = "instances_avoided"

func avoidedInstances(v View, name string) []Problem {
	var avoided []state.Instance
	for i := range v.Cluster.Of(name) {
		if i.Avoided != "" && i.Unhealthy == "" && !v.Cluster.OnLostHost(i) {
			avoided = append(avoided, i)
		}
	}
	if len(avoided) == 0 {
		return nil
	}
	first := avoided[0]
	p := Problem{
		Key: InstancesAvoided, Severity: state.SeverityWarning, Subject: AboutService.Subject(name),
		Summary: fmt.Sprintf("nginx avoids %s of %s: %s %s", instances(len(avoided)), name, first.Name, first.Avoided.Phrase()),
		Hint:    "supervisord logs " + first.Name,
	}
	if onlyHostIsAvoided(v.Cluster, name, first.Host) && (len(avoided) > 1 || v.avoidsOtherHosts(first.Host)) {
		p.Summary = fmt.Sprintf("nginx avoids every instance of %s on host %s: %s %s", name, first.Host, first.Name, first.Avoided.Phrase())
		p.Hint += fmt.Sprintf("; if the log shows no cause, check the network of %s, or run supervisord hosts drain %[1]s", first.Host)
	}
	return []Problem{p}
}

// onlyHostIsAvoided reports whether nginx avoids all of a service's ready instances on one host, and none of those on
// other hosts. Packet loss has that effect.
func onlyHostIsAvoided(c state.Cluster, service, host string) bool {
	servesElsewhere := false
	for i := range c.Of(service) {
		if i.Phase != state.Ready {
			continue
		}
		if (i.Avoided != "") != (i.Host == host) {
			return false
		}
		servesElsewhere = servesElsewhere || i.Host != host
	}
	return servesElsewhere
}

// avoidsOtherHosts reports whether a host's nginx avoids an instance on another host. Packet loss hurts both
// directions, whereas a sick instance does not.
func (v View) avoidsOtherHosts(host string) bool {
	for id := range v.Facts[host].Avoided {
		if i, known := v.Cluster.Instances.Get(id); known && i.Host != host {
			return true
		}
	}
	return false
}

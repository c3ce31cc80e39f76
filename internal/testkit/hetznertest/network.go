package hetznertest

import (
	"cmp"
	"net/http"
)

// network responds with the project's network, which has one subnet.
func (c *Cloud) network(r *http.Request, id string) response {
	result := resource{"network", NetworkID, "private"}.get(r, id)
	found, _ := result.body["networks"].([]object)
	if one, ok := result.body["network"].(object); ok {
		found = append(found, one)
	}
	ipRange := cmp.Or(c.NetworkRange, "10.0.0.0/16")
	for _, network := range found {
		network["ip_range"] = ipRange
		network["subnets"] = []object{{"type": "cloud", "ip_range": ipRange, "network_zone": "eu-central"}}
	}
	return result
}

func listLocations(r *http.Request) response {
	var found []object
	for n, l := range []struct{ name, zone string }{{"fsn1", "eu-central"}, {"nbg1", "eu-central"}, {"ash", "us-east"}} {
		if matchesName(r, l.name) {
			found = append(found, object{"id": n + 1, "name": l.name, "network_zone": l.zone})
		}
	}
	return page(r, "locations", found)
}

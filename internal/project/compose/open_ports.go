package compose

import (
	"fmt"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// checkOpenStores rejects a port that gives everyone a data store, unless the file names the address. Docker's
// published ports bypass firewalls such as ufw.
func (b *builder) checkOpenStores(spec state.Spec) {
	for _, name := range b.serviceNames() {
		s := spec.Services[name]
		for _, port := range s.Container.Ports {
			if port.HostIP != "" || !slices.Contains(OpenDatabasePorts(s), port.Target) {
				continue
			}
			mapping := fmt.Sprintf("%s:%d", port.Published, port.Target)
			b.path(b.portPath(place{"services", name, "ports"}, port),
				"this publishes a data store without its own password on every address, even if a firewall such as ufw closes the port",
				fmt.Sprintf(`"127.0.0.1:%s", a password, or "0.0.0.0:%[1]s" if everyone may connect`, mapping))
		}
	}
}

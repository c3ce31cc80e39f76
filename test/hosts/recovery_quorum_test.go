//go:build hosts

package hosts_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// survivorSite takes the placement constraints of its stateful service.
const survivorSite = `name: shop
volumes: {data: {}}
services:
  store:
    image: ` + image + `
    volumes: ["data:/data"]
    deploy: {placement: {constraints: [%s]}, update_config: {monitor: 1s}}
`

// TestSurvivorKeepsItsData follows "Survivors of a lost quorum" in docs/data/disaster-recovery.md.
func TestSurvivorKeepsItsData(t *testing.T) {
	testenv.Full(t)
	s := bootWith(t, 2, false)
	s.install()
	survivor, recovered := s.Hosts[0], s.Hosts[1]
	s.must(survivor.Write(s.Context(), "/etc/supervisord/docker-compose.prod.yml", fmt.Sprintf(survivorSite, "")))
	s.exec(survivor, "sh", "-ec", "systemctl start supervisord; supervisord up -f /etc/supervisord/docker-compose.prod.yml")
	s.exec(recovered, strings.Fields(s.exec(survivor, "supervisord", "init"))...)
	s.awaitOutput(recovered, "shop_data", "supervisord", "volumes")
	s.exec(survivor, "sh", "-ec", `echo latest >"$(docker volume inspect -f '{{.Mountpoint}}' shop_data)/order"`)

	s.exec(survivor, "systemctl", "stop", "supervisord")
	s.exec(recovered, "sh", "-ec", "systemctl stop supervisord; supervisord recover --yes; systemctl start supervisord")
	s.awaitOutput(recovered, "lost", "supervisord", "hosts")
	s.exec(recovered, "supervisord", "stop", "--detach", "store")
	s.exec(recovered, "supervisord", "hosts", "remove", survivor.Name, "--abandon-data")
	s.exec(survivor, "sh", "-ec", `docker ps -q --filter label=io.supervisord.cluster | xargs -r docker stop
docker ps -aq --filter label=io.supervisord.cluster | xargs -r docker rm
mv /var/lib/supervisord /var/lib/supervisord.old`)
	s.exec(survivor, strings.Fields(s.exec(recovered, "supervisord", "token", "create"))...)
	s.deployText(recovered, fmt.Sprintf(survivorSite, "node.hostname == "+survivor.Name))
	s.exec(recovered, "supervisord", "start", "store")

	s.exec(recovered, "supervisord", "cp", "store:/data/order", "/root/order")
	if got := s.exec(recovered, "cat", "/root/order"); got != "latest\n" {
		t.Errorf("the service has %q, want the survivor's data", got)
	}
	if volumes := s.exec(recovered, "docker", "volume", "ls", "-q"); strings.Contains(volumes, "shop_data") {
		t.Error("the service started with an empty volume on the recovered host")
	}
}

//go:build hosts

package hosts_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// orderStore is a database of a shop. Its scripts run in the shop's container, and list prints the numbers of the orders.
type orderStore struct{ name, image, keys, directory, create, add, list string }

const ordersImage = "127.0.0.1:1/supervisord-test-orders:1"

// TestSetAcrossHosts restores an application whose uploads and databases are on different hosts.
func TestSetAcrossHosts(t *testing.T) {
	testenv.Release(t)
	sql := func(name, image, keys, directory, client string) orderStore {
		return orderStore{
			name, image, keys, directory,
			client + ` "CREATE TABLE orders (n int)"`, client + ` "INSERT INTO orders VALUES (NUMBER)"`, client + ` "SELECT n FROM orders"`,
		}
	}
	postgres := sql("db", dbtest.PostgresImage(t), "environment: {POSTGRES_HOST_AUTH_METHOD: trust, POSTGRES_PASSWORD: secret, POSTGRES_DB: shop}",
		"/var/lib/postgresql/data", "psql -h db -U postgres shop -qAtc")
	mariadb := sql("sql", dbtest.MariaDBImage(t), "environment: {MYSQL_ROOT_PASSWORD: secret, MYSQL_DATABASE: shop}",
		"/var/lib/mysql", "mariadb -h sql -uroot -psecret shop -BNe")
	redis := orderStore{
		"cache", dbtest.RedisImage(t), `command: [redis-server, --appendonly, "yes", --protected-mode, "no"]`, "/data",
		"true", "redis-cli -e -h cache RPUSH orders NUMBER", "redis-cli -e -h cache LRANGE orders 0 -1",
	}
	s := bootWith(t, 3, false)
	s.startWithOrders(postgres.image, mariadb.image, redis.image)
	first := s.Hosts[0]
	for n, stores := range [][]orderStore{{postgres, redis}, {mariadb}} {
		s.deployText(first, uploadingShop(stores))
		for _, store := range stores {
			s.inShop(store.create)
		}
		stop := s.keepUploading(100_000 * (n + 1))
		s.Log(s.exec(first, "supervisord", "backup", "now"))
		if _, failed := stop(); failed > 0 {
			t.Errorf("%d orders have failed during the backup", failed)
		}

		stop = s.keepUploading(100_000*(n+1) + 50_000)
		s.Log(s.exec(s.Hosts[2], "supervisord", "backup", "restore", "--at", "latest", "--yes"))
		gap, failed := stop()
		s.Logf("with %s, the longest gap was %s, and %d orders failed", stores[0].image, gap.Round(100*time.Millisecond), failed)
		s.hasEveryUpload(stores)

		s.destroyVolume(first, "shop", "/uploads")
		for at, store := range stores {
			s.destroyVolume(s.Hosts[at+1], store.name, store.directory)
		}
		for _, store := range stores {
			s.awaitOutput(first, "backup restore "+store.name, "supervisord", "status")
		}
		s.Log(s.exec(first, "supervisord", "backup", "restore", "--at", "latest", "--yes"))
		s.hasEveryUpload(stores)
	}
}

// startWithOrders forms a cluster whose hosts have ordersImage and other images.
func (s *scene) startWithOrders(images ...string) {
	s.build(module+"test/e2e/testdata/orders", "orders", "")
	recipe := fmt.Sprintf("FROM %s\nCOPY orders /orders\nENTRYPOINT [\"/orders\"]\n", dbtest.Image(s.T))
	s.must(os.WriteFile(filepath.Join(s.dir, "Dockerfile"), []byte(recipe), 0o644))
	archive := filepath.Join(s.dir, "orders.tar")
	s.command("docker", "build", "-q", "-t", ordersImage, s.dir)
	s.command("docker", append([]string{"save", "-o", archive, ordersImage}, images...)...)
	s.command("docker", "rmi", ordersImage)
	s.onAll(func(ctx context.Context, h *hosts.Host) error { return h.Load(ctx, archive) })
	s.installDaemon()
	join := s.exec(s.Hosts[0], "supervisord", "init", "--token-hosts", "2")
	for _, h := range s.Hosts[1:] {
		s.exec(h, strings.Fields(join)...)
	}
	s.eventually("three voters", recoveryWait, s.voters(3))
}

// uploadingShop returns a file with a site on the first host, and one store on each further host.
func uploadingShop(stores []orderStore) string {
	const deploy = "deploy: {placement: {constraints: [node.hostname==h%d]}, update_config: {monitor: 1s}}"
	file, volumes, order := "services:\n", "uploads: {}", "echo NUMBER >/uploads/NUMBER"
	var needs []string
	for n, store := range stores {
		file += fmt.Sprintf("  %s: {image: %q, %s, volumes: [\"%[1]s:%[4]s\"], x-backup: {verify: never}, %s}\n",
			store.name, store.image, store.keys, store.directory, fmt.Sprintf(deploy, n+2))
		volumes, order, needs = volumes+", "+store.name+": {}", order+" && "+store.add, append(needs, store.name+": {condition: service_healthy}")
	}
	return file + fmt.Sprintf(`  shop:
    image: %q
    environment: {ORDER: %s}
    depends_on: {%s}
    x-ingress: {hosts: [_], port: 4000}
    x-backup: {engine: files, verify: never}
    volumes: ["uploads:/uploads"]
    tmpfs: [/data]
    %s
volumes: {%s}
`, ordersImage, strconv.Quote(order), strings.Join(needs, ", "), fmt.Sprintf(deploy, 1), volumes)
}

const containerOfService = `"$(docker ps -qf label=io.supervisord.service=$1)"`

func (s *scene) inShop(script string) string {
	s.Helper()
	return s.exec(s.Hosts[0], "sh", "-ec", "docker exec "+containerOfService+` sh -ec "$2"`, "sh", "shop", script)
}

// destroyVolume empties the volume of a service, and kills its container.
func (s *scene) destroyVolume(h *hosts.Host, service, target string) {
	s.Helper()
	s.exec(h, "sh", "-ec", "id="+containerOfService+`
dir=$(docker inspect -f "{{range .Mounts}}{{if eq .Destination \"$2\"}}{{.Source}}{{end}}{{end}}" "$id")
docker pause "$id"; find "${dir:?}" -mindepth 1 -delete; docker kill "$id"`, "sh", service, target)
}

// keepUploading sends numbered orders through all hosts in turn. stop returns the longest time without a good response.
func (s *scene) keepUploading(first int) (stop func() (gap time.Duration, failed int)) {
	ctx, cancel := context.WithCancel(s.Context())
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	var customer sync.WaitGroup
	var longest time.Duration
	var failures int
	customer.Go(func() {
		lastGood := time.Now()
		for n := first; ctxtime.Sleep(ctx, 50*time.Millisecond) == nil; n++ {
			response, err := client.Post(fmt.Sprintf("http://%s/order?n=%d", s.Hosts[n%len(s.Hosts)].IP, n), "", nil)
			if err == nil {
				err = response.Body.Close()
			}
			if longest = max(longest, time.Since(lastGood)); err == nil && response.StatusCode == http.StatusOK {
				lastGood = time.Now()
			} else {
				failures++
			}
		}
	})
	time.Sleep(2 * time.Second)
	return func() (time.Duration, int) {
		time.Sleep(2 * time.Second)
		cancel()
		customer.Wait()
		return longest, failures
	}
}

// hasEveryUpload checks that each store has orders, and that each of them has its file.
func (s *scene) hasEveryUpload(stores []orderStore) {
	s.Helper()
	files := strings.Fields(s.inShop("cat /uploads/*"))
	for _, store := range stores {
		orders := strings.Fields(s.inShop(store.list))
		broken := slices.DeleteFunc(slices.Clone(orders), func(n string) bool { return slices.Contains(files, n) })
		if s.Logf("%s has %d orders", store.name, len(orders)); len(orders) == 0 || len(broken) > 0 {
			s.Errorf("invariant: these of the %d orders in %s have no file: %v", len(orders), store.name, broken)
		}
	}
}

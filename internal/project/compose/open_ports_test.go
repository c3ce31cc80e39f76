package compose_test

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/project/compose"
)

func TestStoreWithoutPasswordNeedsAnAddress(t *testing.T) {
	for keys, isRejected := range map[string]bool{
		`image: redis, ports: ["6379:6379"]`:                                                   true,
		`image: valkey/valkey, ports: [6379]`:                                                  true,
		`image: redis, ports: [{target: 6379, published: 7000}]`:                               true,
		`image: redis, ports: [6379], environment: {REDIS_PASSWORD: unused}`:                   true,
		`image: redis, ports: [6379], command: [redis-server, --requirepass, ""]`:              true,
		`image: postgres, ports: [5432], environment: {POSTGRES_HOST_AUTH_METHOD: trust}`:      true,
		`image: mariadb, ports: [3306], environment: {MARIADB_ALLOW_EMPTY_ROOT_PASSWORD: "1"}`: true,
		`image: mongo, ports: [27017]`:                                                         true,
		`image: "rabbitmq:4-management", ports: [15672]`:                                       true,
		`image: redis`: false,
		`image: redis, ports: ["127.0.0.1:6379:6379"]`:                                            false,
		`image: redis, ports: ["0.0.0.0:6379:6379"]`:                                              false,
		`image: redis, ports: [6379], command: "redis-server --requirepass secret"`:               false,
		`image: redis, ports: [6379], command: "redis-server /etc/redis/redis.conf"`:              false,
		`image: bitnami/redis, ports: [6379], environment: {REDIS_PASSWORD: secret}`:              false,
		`image: postgres, ports: [5432], environment: {POSTGRES_PASSWORD: secret}`:                false,
		`image: mongo, ports: [27017], environment: {MONGO_INITDB_ROOT_PASSWORD_FILE: /password}`: false,
		`image: mongo-express, ports: [8081]`:                                                     false,
	} {
		_, err := compose.Parse(t.Context(), "/shop/compose.yml", []byte("services: {store: {"+keys+"}}"), compose.Options{})
		if (err != nil) != isRejected || (err != nil && !strings.Contains(err.Error(), `"127.0.0.1:`)) {
			t.Errorf("%s: got %v, want a rejection: %t", keys, err, isRejected)
		}
	}
}

package dbtest

import (
	"slices"
	"strings"
	"testing"
)

// Container is a database as teams run it: with a memory limit, no swap space, Docker's default shared memory
// and the tools of BusyBox.
type Container struct {
	ID string
	t  testing.TB
}

// StartContainer runs a server of BusyBoxImage with a memory limit such as "64m". An SQL server has the database "shop".
func StartContainer(t testing.TB, memory string, command ...string) Container {
	t.Helper()
	c := Container{t: t, ID: docker(t, nil, slices.Concat([]string{
		"run", "-d", "--network=none", "--memory=" + memory, "--memory-swap=" + memory,
		"-e", "POSTGRES_PASSWORD=" + Password, "-e", "POSTGRES_DB=shop",
		"-e", "MARIADB_ALLOW_EMPTY_ROOT_PASSWORD=1", "-e", "MARIADB_DATABASE=shop", BusyBoxImage(t),
	}, command)...)}
	t.Cleanup(func() { docker(t, nil, "rm", "-fv", c.ID) })
	c.await()
	return c
}

// await waits for a server on TCP, which the entrypoint's temporary server does not use.
func (c Container) await() {
	c.t.Helper()
	c.Must("", "sh", "-c", `until pg_isready -h 127.0.0.1 || mariadb -h 127.0.0.1 -e 'DO 1' || [ "$(redis-cli PING)" = PONG ]; do sleep 0.3; done`)
}

// Crash kills the container and starts it again.
func (c Container) Crash() {
	c.t.Helper()
	docker(c.t, nil, "kill", c.ID)
	docker(c.t, nil, "wait", c.ID)
	docker(c.t, nil, "start", c.ID)
	c.await()
}

// Must runs a command in the container and returns its output.
func (c Container) Must(input string, argv ...string) string {
	c.t.Helper()
	return docker(c.t, strings.NewReader(input), append([]string{"exec", "-i", c.ID}, argv...)...)
}

//go:build hosts

package hosts_test

import (
	"flag"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

var pgbenchRounds = flag.Int("pgbench.rounds", 7, "rounds of writes in TestFailover/pgbench")

// contenders has a database without a standby, and the primary of a pair that supervisord does not replicate.
const contenders = `  plain:
    image: %[1]s
    environment: {POSTGRES_PASSWORD: secret, POSTGRES_USER: shop}
    volumes: ["plain:/var/lib/postgresql/data"]
    deploy: {placement: {constraints: [node.hostname == %[2]s]}}
  floor:
    image: %[1]s
    environment: {POSTGRES_PASSWORD: secret, POSTGRES_USER: shop}
    volumes: ["floor:/var/lib/postgresql/data"]
    ports: ["5433:5432"]
    deploy: {placement: {constraints: [node.hostname == %[2]s]}}
`

// replicateByHand gives the service floor a synchronous standby, which connects to the published port
// without TLS. It returns a function that removes the standby.
func replicateByHand(p *pairScene, image string, primary, standby *hosts.Host) (remove func()) {
	p.exec(primary, "sh", "-c", `docker exec $(docker ps -q -f label=io.supervisord.service=floor) sh -c `+
		`'echo host replication all all scram-sha-256 >>$PGDATA/pg_hba.conf'`)
	p.awaitQuery(primary, "floor", "SELECT pg_reload_conf()", "t")
	p.exec(standby, "docker", "run", "-d", "--name", "floor", "-u", "postgres", "-e", "PGPASSWORD=secret",
		"-e", "PGDATA=/var/lib/postgresql/data/standby", "--entrypoint", "sh", image, "-c",
		"pg_basebackup -h "+primary.IP+" -p 5433 -U shop -D $PGDATA -c fast -R -C -S floor && exec postgres")
	p.awaitQuery(primary, "floor", "SELECT state FROM pg_stat_replication WHERE application_name <> 'pg_basebackup'", "streaming")
	p.awaitQuery(primary, "floor", "ALTER SYSTEM SET synchronous_standby_names = '*'", "")
	p.awaitQuery(primary, "floor", "SELECT pg_reload_conf()", "t")
	p.awaitQuery(primary, "floor", "SELECT sync_state FROM pg_stat_replication", "sync")
	return func() { p.exec(standby, "docker", "rm", "-fv", "floor") }
}

// measureThroughput compares pgbench on the database with pgbench on two plain servers in synchronous
// replication, and on a database without a standby. The client and the primaries are on one host, and
// the standbys on another.
func measureThroughput(p *pairScene, primary, standby, third *hosts.Host) {
	testenv.Full(p.T)
	image := regexp.MustCompile(`image: (.*)`).FindStringSubmatch(p.file)[1]
	p.deployText(third, p.file+fmt.Sprintf(contenders, image, primary.Name))
	defer replicateByHand(p, image, primary, standby)()
	pgbench := func(name string, args ...string) string {
		out, err := p.inWriter(primary, append([]string{"pgbench", "-h", name}, args...)...)
		p.must(err)
		return out
	}
	tps := func(name string, args []string) float64 {
		found := regexp.MustCompile(`tps = ([\d.]+)`).FindStringSubmatch(pgbench(name, append(args, "-n", "-T", "3")...))
		if found == nil {
			p.Fatal("pgbench reported no throughput")
		}
		n, err := strconv.ParseFloat(found[1], 64)
		p.must(err)
		return n
	}
	names := []string{"db", "floor", "plain"}
	for _, name := range names {
		pgbench(name, "-i", "-s", "4", "-q")
	}
	p.settle()
	for _, load := range []struct {
		args   []string
		rounds int
	}{{[]string{"-S", "-c", "4"}, 3}, {[]string{"-c", "8"}, *pgbenchRounds}} {
		ratios := map[string][]float64{}
		for range load.rounds {
			rate := map[string]float64{}
			for _, name := range names {
				rate[name] = tps(name, load.args)
			}
			p.Logf("transactions per second: db %.0f, floor %.0f, plain %.0f", rate["db"], rate["floor"], rate["plain"])
			for _, of := range [][2]string{{"db", "floor"}, {"db", "plain"}, {"floor", "plain"}} {
				key := of[0] + "/" + of[1]
				ratios[key] = append(ratios[key], rate[of[0]]/rate[of[1]])
			}
			// Each contender takes each position in turn.
			names = append(names[1:], names[0])
		}
		for _, key := range slices.Sorted(maps.Keys(ratios)) {
			all := slices.Sorted(slices.Values(ratios[key]))
			p.Logf("RESULT pgbench %s %s: %.2f (%.2f to %.2f)", load.args, key, all[len(all)/2], all[0], all[len(all)-1])
		}
	}
}

package e2e_test

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/demo/rig"
)

var (
	pgbenchRounds  = flag.Int("pgbench.rounds", 10, "rounds of BenchmarkContinuousBackup")
	pgbenchSeconds = flag.Int("pgbench.seconds", 15, "duration of each pgbench run")
)

// BenchmarkContinuousBackup runs pgbench in turns against two equal servers, of which one is
// archived. The receiver, the uploads and the bucket share the CPUs with the servers.
func BenchmarkContinuousBackup(b *testing.B) {
	a := newArchived(b, "archived")
	a.more = "  plain:\n    image: " + dbtest.PostgresImage(b) + "\n    environment: {POSTGRES_USER: boss, POSTGRES_DB: shop, POSTGRES_PASSWORD: other}\n    volumes: [more:/var/lib/postgresql/data]\n"
	a.start(b, "continuous: true, verify: never")
	a.result("plain", "SELECT 1")
	pgbench := func(service string, args ...string) string {
		out, err := rig.Docker(a.ctx, slices.Concat([]string{"exec", a.container(service), "pgbench", "-U", "boss"}, args, []string{"shop"})...)
		if err != nil {
			b.Fatal(err)
		}
		return out
	}
	services := []string{"plain", "archived"}
	a.awaitBase(time.Time{})
	for _, service := range services {
		pgbench(service, "-i", "-q", "-s", "4")
	}
	var ratios []float64
	for range *pgbenchRounds {
		tps := map[string]float64{}
		for _, service := range services {
			out := pgbench(service, "-n", "-c", "4", "-T", fmt.Sprint(*pgbenchSeconds))
			found := regexp.MustCompile(`tps = ([\d.]+)`).FindStringSubmatch(out)
			if found == nil {
				b.Fatal(out)
			}
			var err error
			if tps[service], err = strconv.ParseFloat(found[1], 64); err != nil {
				b.Fatal(err)
			}
		}
		b.Logf("plain %.0f/s, archived %.0f/s", tps["plain"], tps["archived"])
		ratios = append(ratios, tps["archived"]/tps["plain"])
		slices.Reverse(services)
	}
	slices.Sort(ratios)
	b.ReportMetric((ratios[(len(ratios)-1)/2]+ratios[len(ratios)/2])/2, "archived/plain")
}

package dump

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// myActivity reads the MySQL process list. An account without the PROCESS
// privilege sees only its own connections.
type myActivity struct{}

const myBusy = `SELECT JSON_OBJECT('version', SUBSTRING_INDEX(VERSION(), '-', 1), 'max', @@max_connections);
SHOW GLOBAL STATUS WHERE Variable_name IN ('Threads_connected', 'Slow_queries');`

// myClients returns a query that prints one line per address and state. Only an
// account that may see all transactions can detect connections that are idle in
// a transaction. STATE is already a column of the process list.
func myClients(transactions bool) string {
	idle := "'idle'"
	if transactions {
		idle = "IF(ID IN (SELECT trx_mysql_thread_id FROM information_schema.INNODB_TRX), 'idle in transaction', 'idle')"
	}
	return fmt.Sprintf(`SELECT JSON_OBJECT('address', address, 'state', doing, 'replica', replica, 'connections', n, 'slow', slow) FROM (
	SELECT IF(LOCATE(':', HOST), LEFT(HOST, CHAR_LENGTH(HOST) - LOCATE(':', REVERSE(HOST))), IF(HOST = 'localhost', '', HOST)) AS address,
		IF(COMMAND = 'Sleep', %s, 'active') AS doing, COMMAND LIKE 'Binlog Dump%%' AS replica, COUNT(*) AS n,
		COUNT(IF(COMMAND IN ('Query', 'Execute') AND TIME > %d, 1, NULL)) AS slow
	FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() AND COMMAND <> 'Daemon' AND USER <> 'system user'
	GROUP BY address, doing, replica ORDER BY n DESC LIMIT 1000) c;`, idle, int(SlowAfter.Seconds()))
}

// mySizes queries the current sizes, bypassing MySQL's statistics cache, which
// can be a day old.
const mySizes = `/*!80000 SET SESSION information_schema_stats_expiry = 0 */; SELECT JSON_OBJECT('size', CAST(COALESCE(SUM(DATA_LENGTH + INDEX_LENGTH), 0) AS SIGNED)) FROM information_schema.TABLES;`

func (myActivity) look() (string, []string) {
	return myEnv + `
busy=$1 all=$2 own=$3 sizes=$4 replica=
ask() { $client` + myLogin + `--connect-timeout=5 --batch --raw --skip-column-names --default-character-set=utf8mb4 -e "$1" </dev/null; }
lag() { $client` + myLogin + `--connect-timeout=5 -e "SHOW $1 STATUS\G" </dev/null 2>/dev/null | while read -r name value; do
	case $name in Seconds_Behind_*) echo "lag $value";; esac; done; }
look() {
	ask "$busy" && { ask "$all" 2>/dev/null || ask "$own"; } || return
	[ "$what" != all ] || ask "$sizes" || return
	lag "$replica"
}
ask "SHOW REPLICA STATUS" >/dev/null 2>&1 && replica=REPLICA || replica=SLAVE
`, []string{myBusy, myClients(true), myClients(false), mySizes}
}

func (myActivity) read(lines []string) (Activity, error) {
	var a Activity
	for _, line := range lines {
		if !strings.HasPrefix(line, "{") {
			if err := a.counter(line); err != nil {
				return a, err
			}
			continue
		}
		var f struct {
			Version string
			Max     int
			Size    *int64
			Client
			Replica, Slow int
		}
		if err := json.Unmarshal([]byte(line), &f); err != nil {
			return a, fmt.Errorf("unexpected response from the database: %q: %w", line, err)
		}
		switch {
		case f.Version != "":
			a.Version = f.Version
			a.Max = f.Max
		case f.Size != nil:
			a.Size = *f.Size
		case f.Replica == 1:
			a.Replicas = append(a.Replicas, Replica{Address: f.Address, State: "connected"})
		default:
			a.Slow += f.Slow
			a.Clients = append(a.Clients, f.Client)
		}
	}
	if a.Version == "" {
		return a, errNoAnswer
	}
	// Exclude the monitor's own connection.
	a.Connections = max(0, a.Connections-1)
	return a, nil
}

// counter parses a line with a name and a number.
func (a *Activity) counter(line string) error {
	name, value, _ := strings.Cut(strings.Replace(line, "\t", " ", 1), " ")
	if value == "NULL" {
		// Replication has stopped, so the lag is unknown.
		return nil
	}
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil {
		return fmt.Errorf("unexpected response from the database: %q: %w", line, err)
	}
	switch name {
	case "Threads_connected":
		a.Connections = int(n)
	case "Slow_queries":
		a.SlowTotal = n
	case "lag":
		a.Lag = seconds(float64(n))
	}
	return nil
}

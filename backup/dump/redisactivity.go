package dump

import (
	"strconv"
	"strings"
	"time"
)

// redisActivity reads INFO and CLIENT LIST.
type redisActivity struct{}

// manyClients is the connection count above which CLIENT LIST is skipped,
// because it blocks the server.
const manyClients = 2000

func (redisActivity) look() (string, []string) {
	// A slow log entry includes the command's arguments, which may be secret,
	// so only its ID leaves the container.
	return redisEnv + `
most=$1
ask() { $client --no-auth-warning "$@" </dev/null; }
look() {
	info=$(ask INFO) || { code=$?; echo "$info" >&2; return "$code"; }
	printf '%s\n' "$info"
	case $info in *maxclients:*) ;; *) ask CONFIG GET maxclients;; esac
	n=${info#*connected_clients:}; n=${n%%[!0-9]*}
	[ "${n:-0}" -gt "$most" ] || ask CLIENT LIST
	ask SLOWLOG GET 1 | { read -r id rest; echo "slowlog:$id"; cat >/dev/null; }
}
`, []string{strconv.Itoa(manyClients)}
}

func (redisActivity) read(lines []string) (Activity, error) {
	a := Activity{SlowTotal: -1}
	facts := map[string]string{}
	clients := map[Client]int{}
	before := ""
	for _, line := range lines {
		line = strings.TrimSpace(line)
		name, value, ok := strings.Cut(line, ":")
		switch {
		case strings.HasPrefix(line, "id="):
			if c, counts := redisClient(line); counts {
				clients[c]++
			}
		case ok:
			facts[name] = value
		case before == "maxclients":
			facts[before] = line
		}
		before = line
	}
	a.Version = facts["redis_version"]
	if v := facts["valkey_version"]; v != "" {
		a.Version = v
	}
	if a.Version == "" {
		if len(lines) > 0 {
			return a, &ToolError{Words: lines[0]}
		}
		return a, errNoAnswer
	}
	number := func(name string) int64 { n, _ := strconv.ParseInt(facts[name], 10, 64); return n }
	// Exclude the monitor's own connection.
	a.Connections = max(0, int(number("connected_clients"))-1)
	a.Max = int(number("maxclients"))
	a.Size, a.MaxSize = number("used_memory"), number("maxmemory")
	if id := facts["slowlog"]; id != "" {
		a.SlowTotal = number("slowlog") + 1
	} else {
		a.SlowTotal = 0
	}
	for c, n := range clients {
		c.Connections = n
		a.Clients = append(a.Clients, c)
	}
	if facts["role"] == "slave" {
		a.Lag = seconds(float64(max(0, number("master_last_io_seconds_ago"))))
		if facts["master_link_status"] == "down" {
			a.Lag = seconds(float64(max(0, number("master_link_down_since_seconds"))))
		}
	}
	for n := range number("connected_slaves") {
		a.Replicas = append(a.Replicas, redisReplica(facts["slave"+strconv.FormatInt(n, 10)]))
	}
	return a, nil
}

// redisClient parses a line of CLIENT LIST. It returns false for replicas and
// for the monitor's own connection.
func redisClient(line string) (c Client, counts bool) {
	f := redisFields(line, " ")
	if strings.ContainsAny(f["flags"], "SM") || strings.HasPrefix(f["cmd"], "client") {
		return c, false
	}
	c.Address = f["addr"]
	if host, _, hasPort := strings.CutLast(c.Address, ":"); hasPort {
		c.Address = strings.Trim(host, "[]")
	}
	if strings.HasPrefix(c.Address, "/") || c.Address == "127.0.0.1" || c.Address == "::1" {
		c.Address = ""
	}
	c.State = "idle"
	if f["idle"] == "0" || strings.Contains(f["flags"], "b") {
		c.State = "active"
	}
	return c, true
}

func redisReplica(text string) Replica {
	f := redisFields(text, ",")
	lag, _ := strconv.Atoi(f["lag"])
	return Replica{Address: f["ip"], State: f["state"], Lag: time.Duration(lag) * time.Second}
}

func redisFields(text, separator string) map[string]string {
	fields := map[string]string{}
	for word := range strings.SplitSeq(text, separator) {
		name, value, _ := strings.Cut(word, "=")
		fields[name] = value
	}
	return fields
}

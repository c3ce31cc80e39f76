package accesslog

import (
	"encoding/json"
	"time"
)

// Entry is one logged client request. Fields that list several attempts are
// left as nginx wrote them.
type Entry struct {
	Time time.Time `json:"time"`
	// RequestID is the X-Request-ID that the instance received.
	RequestID string `json:"request_id"`
	Client    string `json:"remote_addr"`
	Host      string `json:"host"`
	Method    string `json:"method"`
	// URI is as the client sent it.
	URI    string `json:"uri"`
	Status int    `json:"status,string"`
	// Took is in seconds.
	Took string `json:"request_time"`
	// Upstream lists the addresses of the instances that were tried. It is
	// empty if nginx responded itself.
	Upstream string `json:"upstream"`
	// Agent is the User-Agent header.
	Agent string `json:"user_agent"`
}

// Read parses a log line. ok is false if the line has another format.
func Read(line []byte) (e Entry, ok bool) {
	if len(line) == 0 || line[0] != '{' || json.Unmarshal(line, &e) != nil {
		return Entry{}, false
	}
	return e, e.Host != "" && !e.Time.IsZero()
}

// Addresses returns the addresses of the instances that were tried, in order.
func (e Entry) Addresses() []string {
	var all []string
	for rest := []byte(e.Upstream); len(rest) > 0; {
		var first []byte
		first, rest = next(rest)
		if len(first) > 0 {
			all = append(all, string(first))
		}
	}
	return all
}

package peer

import (
	"net/netip"
	"time"
)

// None is the message of a call that has no argument or no result.
type None struct{}

// ImageQuery names an image.
type ImageQuery struct {
	Image string `json:"image"`
}

// CandidatesQuery maps the names of containers to their services.
type CandidatesQuery struct {
	Named map[string]string `json:"named,omitempty"`
}

// KeyQuery names a sealing key.
type KeyQuery struct {
	ID string `json:"id"`
}

// RehearseOrder lists the hostnames to try.
type RehearseOrder struct {
	Names []string `json:"names"`
}

// RecallQuery has the length of the period that ends now.
type RecallQuery struct {
	Span time.Duration `json:"span"`
}

// FramesQuery maps each service to the time of the newest frame that the caller has.
type FramesQuery struct {
	Newest map[string]time.Time `json:"newest"`
}

// StateQuery describes the state that a host wants.
type StateQuery struct {
	// After is the Raft log index that the state must exceed.
	After uint64 `json:"after"`
	// Current requires a host that has a leader.
	Current bool `json:"current,omitempty"`
}

// ChecksumQuery has the Raft log index of the caller's state, and the version of its daemon.
type ChecksumQuery struct {
	Index   uint64 `json:"index"`
	Version string `json:"version"`
}

// CheckStep is one host's part of a check. Kind determines which other fields are set.
type CheckStep struct {
	Kind string `json:"kind"`
	// Image is an image's name on the hosts, and Source is the reference that fetches it.
	Image  string `json:"image,omitempty"`
	Source string `json:"source,omitempty"`
	// Gateway is the address of the host's gateway, and From is the host that must reach its containers.
	Gateway netip.AddrPort `json:"gateway,omitzero"`
	From    CheckHost      `json:"from,omitzero"`
	// Ports lists the ports to connect to.
	Ports []CheckPort `json:"ports,omitempty"`
}

// CheckHost is a host's name and cluster address.
type CheckHost struct {
	Name string `json:"name"`
	Peer string `json:"peer"`
}

// CheckPort is an "IP:port" address, and its purpose for an error message.
type CheckPort struct {
	Address string `json:"address"`
	Purpose string `json:"purpose"`
}

// GaugeQuery names a site, the host that asks, and the site's load on that host.
type GaugeQuery struct {
	Service string   `json:"service"`
	Host    string   `json:"host"`
	Load    SiteLoad `json:"load"`
}

// SiteLoad has a site's rates per second. Work and Offered are the seconds that the responses and the
// requests usually take.
type SiteLoad struct {
	Responses float64 `json:"responses"`
	Work      float64 `json:"work"`
	Offered   float64 `json:"offered"`
	// Open is no rate, but the number of requests that are in the instances.
	Open float64 `json:"open"`
}

// GaugeReading counts a site's instances on a host. The counts are estimates if only some were measured.
type GaugeReading struct {
	Instances float64 `json:"instances"`
	// Queued counts those with an accept queue, and Full also those that are short of CPU.
	Queued float64 `json:"queued"`
	Full   float64 `json:"full"`
	// Waiting counts the connections in the accept queues whose clients have not left.
	Waiting float64 `json:"waiting"`
	// Load is the sum of the loads in all hosts' recent queries.
	Load SiteLoad `json:"load"`
}

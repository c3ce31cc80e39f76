package peer

import (
	"net/netip"
	"time"

	"github.com/supervisord/supervisord/internal/decide/overload"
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

// LimitsQuery has one host's report on a site.
type LimitsQuery struct {
	Service string          `json:"service"`
	Host    string          `json:"host"`
	Report  overload.Report `json:"report"`
}

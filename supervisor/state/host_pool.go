package state

import "time"

// HostPool is x-supervisor.host_pool, which adds and removes hosts with the load. Either Exec or
// Hetzner is set. It requires format 12.
type HostPool struct {
	// Min and Max bound the number of machines. Machines in every phase count toward Max.
	Min int `json:"min,omitempty"`
	Max int `json:"max"`
	// Labels are the labels of the pool's hosts, for placement constraints.
	Labels map[string]string `json:"labels,omitempty"`
	// JoinWithin is the timeout for a new machine to join the cluster.
	JoinWithin time.Duration `json:"join_within"`
	// Billing is the period that the provider bills in full, or zero if it bills by the second.
	Billing time.Duration `json:"billing,omitempty"`
	// Exec is a program with the verbs create, delete and list, and its leading arguments.
	Exec    []string `json:"exec,omitempty"`
	Hetzner *Hetzner `json:"hetzner,omitempty"`
}

// Hetzner describes the servers that a pool creates in Hetzner Cloud.
type Hetzner struct {
	// TokenFile contains an API token.
	TokenFile string `json:"token_file"`
	// Endpoint is the URL of the API, or empty for Hetzner's.
	Endpoint string `json:"endpoint,omitempty"`
	// ServerTypes and Locations are tried in order until a combination is in stock.
	ServerTypes []string `json:"server_types"`
	Locations   []string `json:"locations"`
	Image       string   `json:"image"`
	// Network, Firewalls and SSHKeys are the names or IDs of existing resources.
	Network   string   `json:"network"`
	Firewalls []string `json:"firewalls,omitempty"`
	SSHKeys   []string `json:"ssh_keys,omitempty"`
	// Labels are set on the servers.
	Labels map[string]string `json:"labels,omitempty"`
}

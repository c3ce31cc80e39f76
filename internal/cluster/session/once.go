package session

// Once is a command to run in a new container of a service.
type Once struct {
	Service string `json:"service"`
	// Host is the host to run on. If it is empty, the API selects one.
	Host    string  `json:"host,omitempty"`
	Command Command `json:"command"`
	// Entrypoint replaces the service's entrypoint if it is not nil. An empty
	// string removes the entrypoint.
	Entrypoint *string `json:"entrypoint,omitempty"`
	// WriteData makes the data of a stateful service writable even if the service
	// is not stopped.
	WriteData bool `json:"write_data,omitempty"`
}

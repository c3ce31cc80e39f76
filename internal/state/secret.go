package state

import (
	"slices"
	"strings"
)

// redacted replaces a hidden value.
const redacted = "…"

// String omits the file's text, to keep it out of logs.
func (f File) String() string { return f.Path + " " + redacted }

// GoString returns the same as String.
func (f File) GoString() string { return f.String() }

// Redacted returns a copy of the container that is safe for the API to show. It
// has the names of the variables and files but not their contents, which may
// hold passwords.
func (c Container) Redacted() Container {
	c.Files = slices.Clone(c.Files)
	for i := range c.Files {
		c.Files[i].Text = redacted
	}
	c.PostStart, c.PreStop = redactedHooks(c.PostStart), redactedHooks(c.PreStop)
	if c.Environment == nil {
		return c
	}
	names := make([]string, len(c.Environment))
	for i, variable := range c.Environment {
		name, _, _ := strings.Cut(variable, "=")
		names[i] = name + "=" + redacted
	}
	c.Environment = names
	return c
}

// Sealed is data that only hosts with the cluster's key can read. The key is in
// a file on each host, not in the state.
type Sealed struct {
	// Key is the key's ID, and Data is the ciphertext.
	Key  string `json:"key"`
	Data []byte `json:"data"`
}

// String omits even the ciphertext, to keep it out of logs.
func (s Sealed) String() string {
	if s.Key == "" {
		return "nothing"
	}
	return "sealed " + redacted
}

// GoString returns the same as String.
func (s Sealed) GoString() string { return s.String() }

// SetSealKey sets the active sealing key. It is rejected if the active key is
// not Before, so only one of two concurrently created keys wins.
type SetSealKey struct {
	ID     string `json:"id"`
	Before string `json:"before,omitempty"`
}

func (cmd SetSealKey) apply(ch *change) error {
	switch {
	case cmd.ID == "":
		return refuse("a key requires an ID")
	case ch.SealKey != cmd.Before:
		return refuse("key %s seals", ch.SealKey)
	}
	ch.SealKey = cmd.ID
	return nil
}

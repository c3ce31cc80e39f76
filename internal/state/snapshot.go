package state

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// snapshot is the cluster in the encoding that all versions with this schema
// share. Its fields shadow the Cluster fields of the same name.
type snapshot struct {
	Cluster
	Instances Table[storedInstance] `json:"instances"`
	// Specs holds the encrypted specs; see WriteSealed.
	Specs Sealed `json:"sealed_specs,omitzero"`
}

// storedInstance encodes the canary role as a boolean, for compatibility with
// versions that have no roles.
type storedInstance struct {
	Instance
	Role   Role `json:"role,omitempty"`
	Canary bool `json:"canary,omitempty"`
}

func store(i Instance) storedInstance {
	if i.Role == RoleCanary {
		return storedInstance{Instance: i, Canary: true}
	}
	return storedInstance{Instance: i, Role: i.Role}
}

func (s storedInstance) restore() Instance {
	s.Instance.Role = s.Role
	if s.Canary {
		s.Instance.Role = RoleCanary
	}
	return s.Instance
}

// WriteTo writes a snapshot of the cluster. Equal clusters produce equal bytes.
func (c Cluster) WriteTo(w io.Writer) (int64, error) { return c.write(w, Sealed{}) }

func (c Cluster) write(w io.Writer, specs Sealed) (int64, error) {
	data, err := json.Marshal(snapshot{Cluster: c.Main(), Instances: convert(c.Instances, store), Specs: specs})
	if err != nil {
		return 0, fmt.Errorf("write snapshot: %w", err)
	}
	n, err := io.Copy(w, bytes.NewReader(data))
	if err != nil {
		return n, fmt.Errorf("write snapshot: %w", err)
	}
	return n, nil
}

// Read reads a snapshot written by WriteTo.
func Read(r io.Reader) (Cluster, error) {
	return ReadSealed(r, func(Cluster) (Cipher, error) {
		return nil, errors.New("its revisions are encrypted with the cluster's key")
	})
}

func read(r io.Reader) (Cluster, Sealed, error) {
	var s snapshot
	if err := json.NewDecoder(r).Decode(&s); err != nil {
		return Cluster{}, Sealed{}, fmt.Errorf("read snapshot: %w", err)
	}
	c := s.Cluster
	c.Instances = convert(s.Instances, storedInstance.restore)
	if c.Schema > projectSchema || c.Schema < 1 {
		return Cluster{}, Sealed{}, fmt.Errorf("read snapshot: schema %d, but this daemon supports 1 to %d", c.Schema, projectSchema)
	}
	return c, s.Specs, nil
}

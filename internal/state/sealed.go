package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
)

// Specs hold passwords and keys, so they are encrypted in the Raft log and in snapshots.
// In memory they are plain.

// Cipher encrypts with the cluster's keys. *seal.Ring implements it.
type Cipher interface {
	Seal(id string, plain []byte, as string) ([]byte, error)
	Open(id string, sealed []byte, as string) ([]byte, error)
}

// Labels bind a ciphertext to its purpose.
const (
	commandLabel  = "a command with a revision"
	snapshotLabel = "the revisions of a snapshot"
)

// SealedCommand is an encrypted command. It must be opened before it is applied.
type SealedCommand struct {
	Sealed Sealed `json:"sealed"`
	// opened is the decrypted command, or nil.
	opened Command
}

// NeedsSealing reports whether a command contains a spec.
func NeedsSealing(cmd Command) bool {
	switch cmd := cmd.(type) {
	case SetSpec, StartCanary:
		return true
	case InProject:
		return NeedsSealing(cmd.Command)
	}
	return false
}

// SealCommand encrypts a command with the given key.
func SealCommand(cmd Command, cipher Cipher, key string) (SealedCommand, error) {
	plain, err := Encode(Proposal{Commands: []Command{cmd}})
	if err != nil {
		return SealedCommand{}, err
	}
	data, err := cipher.Seal(key, plain, commandLabel)
	return SealedCommand{Sealed: Sealed{Key: key, Data: data}}, err
}

// Open returns the command in the form that Apply accepts. It is still encoded as
// ciphertext.
func (cmd SealedCommand) Open(cipher Cipher) (SealedCommand, error) {
	plain, err := cipher.Open(cmd.Sealed.Key, cmd.Sealed.Data, commandLabel)
	if err != nil {
		return cmd, err
	}
	p, err := Decode(plain)
	if err != nil {
		return cmd, err
	}
	if len(p.Commands) != 1 || !NeedsSealing(p.Commands[0]) {
		return cmd, errors.New("a sealed command must contain exactly one spec")
	}
	cmd.opened = p.Commands[0]
	return cmd, nil
}

func (cmd SealedCommand) apply(ch *change) error {
	if cmd.opened == nil {
		return refuse("the command has not been decrypted")
	}
	err := cmd.opened.apply(ch)
	ch.SealsSpecs = ch.SealsSpecs || err == nil
	return err
}

// reportedKind returns the name under which a command's errors are reported.
func reportedKind(cmd Command) string {
	if s, ok := cmd.(SealedCommand); ok && s.opened != nil {
		return reportedKind(s.opened)
	}
	if p, ok := cmd.(InProject); ok && p.Command != nil {
		return Kind(p.Command)
	}
	return Kind(cmd)
}

// sealedSchema is the schema of a snapshot with sealed specs. A daemon that cannot open
// them rejects it rather than running without any services.
const sealedSchema = 2

// checkoutSchema is sealedSchema with a spec that requires stateformat.Checkouts. An older daemon rejects
// it rather than dropping directories and htpasswd files.
const checkoutSchema = 3

// projectSchema is checkoutSchema with side projects or tokens that are limited to them. An older
// daemon rejects it rather than removing the projects' containers or lifting the limits.
const projectSchema = 4

// usesProjects reports whether the state requires projectSchema.
func (c Cluster) usesProjects() bool {
	for t := range c.Access.Tokens.Values() {
		if t.Projects != "" {
			return true
		}
	}
	return c.Projects.Len() > 0
}

// sealedSpecs is the plaintext of a snapshot's sealed part.
type sealedSpecs struct {
	// Specs has the keys of mapSpecs.
	Specs map[string]Spec `json:"specs"`
	// Contents holds the data of the specs' files by ID, so that each is stored once.
	Contents map[string][]byte `json:"contents"`
}

// mapSpecs returns the cluster with f applied to each of its specs. The key is that of the
// release, or "" for the active spec, or "canary". Those of a side project are qualified.
func (c Cluster) mapSpecs(f func(key string, s Spec) Spec) Cluster {
	mapReleases := func(project string, releases Table[Release]) Table[Release] {
		for key, r := range releases.All() {
			r.Spec = f(Qualify(project, key), r.Spec)
			releases = releases.Put(key, r)
		}
		return releases
	}
	c = c.Main()
	c.Spec, c.Canary.Spec, c.Releases = f("", c.Spec), f("canary", c.Canary.Spec), mapReleases("", c.Releases)
	for name, p := range c.Projects.All() {
		p.Spec, p.Releases = f(Qualify(name, ""), p.Spec), mapReleases(name, p.Releases)
		c.Projects = c.Projects.Put(name, p)
	}
	return c
}

// mapFiles returns the spec with f applied to a copy of each of its files.
func (s Spec) mapFiles(f func(*InputFile)) Spec {
	if s.Inputs == nil {
		return s
	}
	in := *s.Inputs
	in.Files, s.Inputs = slices.Clone(in.Files), &in
	for n := range in.Files {
		f(&in.Files[n])
	}
	return s
}

// WriteSealed writes a snapshot like WriteTo, with the specs encrypted if the cluster has
// applied a SealedCommand.
func (c Cluster) WriteSealed(w io.Writer, cipher Cipher) (int64, error) {
	if !c.SealsSpecs {
		return c.WriteTo(w)
	}
	c.Schema = sealedSchema
	if c.storesCheckouts() {
		c.Schema = checkoutSchema
	}
	if c.usesProjects() {
		c.Schema = projectSchema
	}
	all := sealedSpecs{Specs: map[string]Spec{}, Contents: map[string][]byte{}}
	c = c.mapSpecs(func(key string, s Spec) Spec {
		all.Specs[key] = s.mapFiles(func(f *InputFile) {
			all.Contents[f.ID] = f.Data
			f.Data = nil
		})
		return Spec{}
	})
	plain, err := json.Marshal(all)
	if err != nil {
		return 0, fmt.Errorf("write snapshot: %w", err)
	}
	data, err := cipher.Seal(c.SealKey, plain, snapshotLabel)
	if err != nil {
		return 0, fmt.Errorf("write snapshot: %w", err)
	}
	return c.write(w, Sealed{Key: c.SealKey, Data: data})
}

// ReadSealed reads a snapshot written by WriteSealed or WriteTo. If its specs are sealed,
// ReadSealed calls keys with the rest of the state, which names the key and the hosts
// that have it.
func ReadSealed(r io.Reader, keys func(Cluster) (Cipher, error)) (Cluster, error) {
	c, sealed, err := read(r)
	if err != nil || c.Schema < sealedSchema {
		return c, err
	}
	cipher, err := keys(c)
	if err != nil {
		return Cluster{}, fmt.Errorf("read snapshot: %w", err)
	}
	plain, err := cipher.Open(sealed.Key, sealed.Data, snapshotLabel)
	if err != nil {
		return Cluster{}, fmt.Errorf("read snapshot: %w", err)
	}
	var all sealedSpecs
	if err := json.Unmarshal(plain, &all); err != nil {
		return Cluster{}, fmt.Errorf("read snapshot: %w", err)
	}
	c.Schema = SchemaVersion
	return c.mapSpecs(func(key string, _ Spec) Spec {
		return all.Specs[key].mapFiles(func(f *InputFile) { f.Data = all.Contents[f.ID] })
	}), nil
}

// Package about defines the subjects of problems, alerts and silences. A subject is a kind and a name
// with a space between them. Subjects are stored, and operators type them, so their form never changes.
package about

import "strings"

// Kind is the kind of object that a subject identifies.
type Kind string

// The kinds of named subjects.
const (
	Host    Kind = "host"
	Service Kind = "service"
	// Database has the name of an instance, or else of a service.
	Database Kind = "database"
	Backups  Kind = "backups of"
	Storage  Kind = "storage of"
	// Recovery has a name of the form "SERVICE on HOST".
	Recovery Kind = "recovery of"
	Image    Kind = "image"
	Receiver Kind = "receiver"
)

// Subject returns the subject of the named object.
func (k Kind) Subject(name string) string { return string(k) + " " + name }

// Name returns the name in a subject. For a subject of another kind, it returns the subject and false.
func (k Kind) Name(subject string) (name string, ok bool) {
	return strings.CutPrefix(subject, string(k)+" ")
}

// Is reports whether a subject is of this kind.
func (k Kind) Is(subject string) bool {
	_, ok := k.Name(subject)
	return ok
}

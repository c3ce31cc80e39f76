package problems

import "strings"

// This file defines the subjects of problems, alerts and silences. A subject is a kind and a name
// with a space between them. Subjects are stored, and operators type them, so their form never changes.

// SubjectKind is the kind of object that a subject identifies.
type SubjectKind string

// The kinds of named subjects.
const (
	AboutHost    SubjectKind = "host"
	AboutService SubjectKind = "service"
	// AboutDatabase has the name of an instance, or else of a service.
	AboutDatabase SubjectKind = "database"
	AboutBackups  SubjectKind = "backups of"
	AboutStorage  SubjectKind = "storage of"
	// AboutRecovery has a name of the form "SERVICE on HOST".
	AboutRecovery SubjectKind = "recovery of"
	AboutImage    SubjectKind = "image"
	AboutReceiver SubjectKind = "receiver"
)

// Subject returns the subject of the named object.
func (k SubjectKind) Subject(name string) string { return string(k) + " " + name }

// Name returns the name in a subject. For a subject of another kind, it returns the subject and false.
func (k SubjectKind) Name(subject string) (name string, ok bool) {
	return strings.CutPrefix(subject, string(k)+" ")
}

// Is reports whether a subject is of this kind.
func (k SubjectKind) Is(subject string) bool {
	_, ok := k.Name(subject)
	return ok
}

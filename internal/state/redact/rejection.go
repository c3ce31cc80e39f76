package redact

import (
	"errors"
	"strings"
)

// publicError is an error about an operator's input that can describe itself without the
// input.
type publicError interface {
	error
	Public() string
}

// Rejection describes why a project was rejected, for readers who may not read the project.
// The secrets of a rejected project are unknown, so searching the text would not find them.
func Rejection(err error) string {
	public, ok := errors.AsType[publicError](err)
	if !ok {
		return err.Error()
	}
	joined, ok := errors.AsType[interface {
		error
		Unwrap() []error
	}](err)
	if !ok {
		return public.Public()
	}
	var lines []string
	for _, e := range joined.Unwrap() {
		lines = append(lines, Rejection(e))
	}
	return strings.Join(lines, "\n")
}

// Package mirror synchronizes directories with those of another host, sending
// only the differences. Data can therefore be copied while it is still being
// written. Such a copy is unusable on its own, but it makes the final copy,
// after the last writer has stopped, fast.
//
// Files are compared by content, because modification times are unreliable for
// files written through a memory mapping.
//
// The package does not decide when a directory may be read or written, and has
// no notion of services.
package mirror

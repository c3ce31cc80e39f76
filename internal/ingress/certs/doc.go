// Package certs obtains certificates from a CA with certmagic, validates them,
// and writes the files that nginx reads.
//
// It does not decide which certificate to order or when: each call is one
// attempt, and its error describes what failed. Persistent data is held in a
// Store shared by all hosts: accounts, locks, challenge responses and
// certificates. The package does not seal data, and never includes a private
// key in an error or a log.
package certs

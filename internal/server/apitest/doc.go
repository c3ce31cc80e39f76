// Package apitest provides a fake daemon for testing the API and its clients. A
// Backend builds its state from real commands, while the test supplies its
// measurements and clock.
//
// It runs no containers and is not part of the daemon.
package apitest

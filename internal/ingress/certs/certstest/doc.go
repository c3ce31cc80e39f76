// Package certstest runs a real CA for tests: Pebble and its DNS server, as
// processes on loopback. They are built once from the module proxy into a
// dedicated cache, so that the project's go.mod does not depend on them.
package certstest

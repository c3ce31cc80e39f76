// Package draft generates starter compose files, either from scratch or by
// adding the missing keys to a file written for docker compose. It accesses
// nothing but the file system that it is given.
package draft

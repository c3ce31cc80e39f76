package compose

import (
	"bytes"
	"path"
	"slices"
	"strings"
)

// HasDatabaseFileName reports whether a file has the extension of a database.
func HasDatabaseFileName(name string) bool {
	extensions := []string{".db", ".db3", ".s3db", ".sl3", ".sqlite", ".sqlite3", ".duckdb", ".rdb", ".aof", ".mdb", ".fdb", ".bolt", ".boltdb", ".dbm", ".gdbm", ".dat"}
	name = strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(name), "-wal"), "-shm")
	return slices.Contains(extensions, path.Ext(name))
}

// HasDatabaseFileContent reports whether a file that starts with head is an SQLite
// database, or has no extension and is binary or still empty.
func HasDatabaseFileContent(name string, head []byte) bool {
	switch {
	case bytes.HasPrefix(head, []byte("SQLite format 3\x00")):
		return true
	case path.Ext(name) != "", bytes.HasPrefix(head, []byte("TZif")), bytes.HasPrefix(head, []byte("\x7fELF")):
		// /etc/localtime and programs are binary too.
		return false
	}
	return len(head) == 0 || bytes.IndexByte(head, 0) >= 0
}

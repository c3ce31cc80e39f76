package compose

import (
	"bytes"
	"path"
	"slices"
	"strings"
)

// This file recognizes the images and files of databases.

// ImageEngine infers the database engine from the last part of an image name:
// "docker.io/library/postgres:16" is postgres. It returns "" for unknown
// images.
func ImageEngine(image string) string {
	switch baseName(image) {
	case "postgres", "postgresql", "postgis", "pgvector", "timescaledb", "timescaledb-ha":
		return "postgres"
	case "mysql", "mysql-server", "mariadb", "percona", "percona-server":
		return "mysql"
	case "redis", "redis-stack-server", "valkey":
		return "redis"
	}
	return ""
}

// baseName returns the last part of an image's name, without its tag and digest.
func baseName(image string) string {
	name, _, _ := strings.Cut(image, "@")
	name, _, _ = strings.Cut(name[strings.LastIndex(name, "/")+1:], ":")
	return name
}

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

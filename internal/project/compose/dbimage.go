package compose

import "strings"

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

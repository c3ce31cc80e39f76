package dbversion

import (
	"regexp"
	"strings"
)

// library is the C library of a PostgreSQL image, or "" if it is unknown. The library defines the
// order of text, and with it the order of the entries in indexes.
type library string

const (
	glibc library = "glibc"
	musl  library = "musl"
)

// base names the system that the official image with the library is built on.
func (l library) base() string {
	if l == musl {
		return "Alpine"
	}
	return "Debian"
}

var (
	alpineTag = regexp.MustCompile(`(?:^|-)alpine[\d.]*(?:-|$)`)
	debianTag = regexp.MustCompile(`(?:^|-)(?:stretch|buster|bullseye|bookworm|trixie|forky|debian)(?:-|$)`)
)

// libraryOf returns the C library of a PostgreSQL image. values holds the image's variables, and is
// empty if the image could not be inspected.
func libraryOf(repository, tag string, values map[string]string) library {
	switch {
	case strings.Contains(values["PG_VERSION"], "pgdg"), values["BITNAMI_APP_NAME"] != "":
		return glibc
	case values["DOCKER_PG_LLVM_DEPS"] != "", alpineTag.MatchString(tag):
		return musl
	case debianTag.MatchString(tag):
		return glibc
	}
	switch strings.TrimPrefix(strings.TrimPrefix(repository, "docker.io/"), "library/") {
	case "timescale/timescaledb":
		if !strings.Contains(tag, "bitnami") {
			return musl
		}
		return glibc
	case "timescale/timescaledb-ha":
		return glibc
	case "postgres", "postgis/postgis", "pgvector/pgvector":
		// An inspected image without the variables of these images only has their name.
		if len(values) == 0 {
			return glibc
		}
	}
	return ""
}

// changesLibrary reports whether two servers differ only in their C library.
func changesLibrary(from, to Server) bool {
	return from.library != "" && to.library != "" && from.library != to.library && from.series.compare(to.series) == 0
}

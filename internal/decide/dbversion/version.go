package dbversion

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The products, as named in messages.
const (
	postgres = "PostgreSQL"
	mysql    = "MySQL"
	mariaDB  = "MariaDB"
	mongoDB  = "MongoDB"
	redis    = "Redis"
	valkey   = "Valkey"
)

// Server is the database server in an image. The zero value means that it is unknown.
type Server struct {
	product string
	series  series
	// library is set only for PostgreSQL.
	library library
}

// series is the part of a version number that determines the format of the data.
type series struct{ major, minor int }

// anyMinor is the minor version of a tag such as mysql:8.
const anyMinor = -1

// compare treats an unknown minor version as equal to any other.
func (s series) compare(other series) int {
	if s.minor == anyMinor || other.minor == anyMinor {
		return cmp.Compare(s.major, other.major)
	}
	return cmp.Or(cmp.Compare(s.major, other.major), cmp.Compare(s.minor, other.minor))
}

// Known reports whether the server has been identified.
func (s Server) Known() bool { return s.product != "" }

func (s Server) String() string {
	if s.series.minor == anyMinor {
		return fmt.Sprintf("%s %d", s.product, s.series.major)
	}
	return fmt.Sprintf("%s %d.%d", s.product, s.series.major, s.series.minor)
}

var (
	// versionNumber matches the start of a version, after a Debian epoch if there is one.
	versionNumber = regexp.MustCompile(`^(?:\d:)?(\d{1,2})(?:\.(\d{1,2}))?(?:[.+_-]|$)`)
	// postgresInTag matches the server's version in the tags of extensions, such as 2.14-pg16.
	postgresInTag = regexp.MustCompile(`(?:^|-)pg(\d+)`)
)

func parse(product, version string) Server {
	found := versionNumber.FindStringSubmatch(version)
	if found == nil || product == "" {
		return Server{}
	}
	s := series{minor: anyMinor}
	s.major, _ = strconv.Atoi(found[1]) // The pattern matches only digits.
	if product == postgres && s.major < 9 {
		// No image has such a server, so the number is the version of the image itself.
		return Server{}
	}
	// Since PostgreSQL 10, the second number is the patch level.
	if minor, err := strconv.Atoi(found[2]); err == nil && (product != postgres || s.major < 10) {
		s.minor = minor
	}
	return Server{product: product, series: s}
}

// Identify returns the server in an image. It prefers the variables that the official and
// Bitnami images define, because a tag such as "latest" has no version. env may be nil.
func Identify(image string, env []string) Server {
	values := map[string]string{}
	for _, v := range env {
		name, value, _ := strings.Cut(v, "=")
		values[name] = value
	}
	repository, _, _ := strings.Cut(image, "@")
	tag := ""
	if at := strings.LastIndex(repository, ":"); at > strings.LastIndex(repository, "/") {
		repository, tag = repository[:at], repository[at+1:]
	}
	s := versionOf(path.Base(repository), tag, values)
	if s.product == postgres {
		s.library = libraryOf(repository, tag, values)
	}
	return s
}

// versionOf returns the product and series in an image. name is the last element of its repository.
func versionOf(name, tag string, values map[string]string) Server {
	for _, s := range []Server{
		parse(postgres, values["PG_MAJOR"]),
		parse(mariaDB, values["MARIADB_VERSION"]),
		parse(mysql, values["MYSQL_VERSION"]),
		parse(mongoDB, values["MONGO_VERSION"]),
		parse(valkey, values["VALKEY_VERSION"]),
		parse(redis, values["REDIS_VERSION"]),
		parse(productOf(values["BITNAMI_APP_NAME"]), values["APP_VERSION"]),
	} {
		if s.Known() {
			return s
		}
	}
	if slices.Contains([]string{"pgvector", "timescaledb", "timescaledb-ha"}, name) {
		if found := postgresInTag.FindStringSubmatch(tag); found != nil {
			return parse(postgres, found[1])
		}
	}
	return parse(productOf(name), tag)
}

// productOf returns the product that a repository is named after, or "".
func productOf(repository string) string {
	return map[string]string{
		"postgres": postgres, "postgresql": postgres, "postgis": postgres,
		"mysql": mysql, "mysql-server": mysql, "percona": mysql, "percona-server": mysql,
		"mariadb": mariaDB, "mongo": mongoDB, "mongodb": mongoDB, "redis": redis, "valkey": valkey,
	}[repository]
}

// obstacle returns why a server cannot safely open the data of the server from, or "" if it can or
// if one of them is unknown.
func obstacle(from, to Server) string {
	order := to.series.compare(from.series)
	switch {
	case !from.Known() || !to.Known():
	case from.snapshotFormat() > 0 && to.snapshotFormat() > 0:
		return snapshotObstacle(from, to)
	case from.product == mysql && from.series.major < 8 && to.product == mariaDB:
	case from.product != to.product:
		return "their files are incompatible"
	case from.product == postgres && order != 0:
		return "each major version has its own file format"
	case changesLibrary(from, to):
		return fmt.Sprintf("its C library is %s (%s) instead of %s (%s), which sorts text differently and would corrupt the indexes",
			to.library, to.library.base(), from.library, from.library.base())
	case order < 0:
		return from.product + " does not support downgrades"
	default:
		for _, step := range requiredSteps(from.product) {
			if from.series.compare(step) < 0 && step.compare(to.series) < 0 {
				return fmt.Sprintf("an upgrade in place must go through %s first", Server{product: from.product, series: step})
			}
		}
	}
	return ""
}

// requiredSteps returns the series that an upgrade cannot skip.
func requiredSteps(product string) []series {
	switch product {
	case mysql:
		return []series{{5, 6}, {5, 7}, {8, 0}, {8, 4}, {9, 7}}
	case mongoDB:
		return []series{{3, 6}, {4, 0}, {4, 2}, {4, 4}, {5, 0}, {6, 0}, {7, 0}, {8, 0}}
	}
	return nil
}

// snapshotObstacle is obstacle for Redis and Valkey.
func snapshotObstacle(from, to Server) string {
	order := to.series.compare(from.series)
	vague := from.series.minor == anyMinor || to.series.minor == anyMinor
	forked := from.product == redis && to.product == valkey && from.snapshotFormat() > lastCommonSnapshot
	switch {
	case forked || (to.snapshotFormat() < from.snapshotFormat() && !(vague && order == 0)):
		return "it cannot read the newer snapshot format"
	case from.product == to.product && order < 0 && !from.hasKnownSnapshotFormat():
		return fmt.Sprintf("supervisord does not know the snapshot format of %s, so a downgrade is unsafe", from)
	}
	return ""
}

// hasKnownSnapshotFormat reports whether snapshotFormat covers the series. A later series may have a newer format.
func (s Server) hasKnownSnapshotFormat() bool {
	newest := map[string]series{redis: {8, 10}, valkey: {9, 1}}
	return s.series.compare(newest[s.product]) <= 0
}

// lastCommonSnapshot is the last RDB version of Redis that Valkey reads.
const lastCommonSnapshot = 11

// snapshotFormat returns the RDB version that Redis or Valkey writes, and 0 for other products.
// A server reads only its own and earlier versions.
func (s Server) snapshotFormat() int {
	since := func(major, minor int) bool { return s.series.compare(series{major, minor}) >= 0 }
	switch {
	case s.product == valkey && since(9, 0):
		return 80
	case s.product == valkey:
		return 11
	case s.product != redis:
		return 0
	case since(8, 10):
		return 15
	case since(8, 8):
		return 14
	case since(8, 6):
		return 13
	case since(7, 4):
		return 12
	case since(7, 2):
		return 11
	case since(7, 0):
		return 10
	case since(5, 0):
		return 9
	}
	return 8
}

package dbtest

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// All images but PostgresOnlyImage share one layer that is built from this machine's packages, and one
// entrypoint. The entrypoint honors the official images' variables, including their _FILE
// forms, and runs /docker-entrypoint-initdb.d once. Images are cached between test runs.

// Image returns an image with PostgreSQL, MariaDB and Redis. The command selects the
// server, which stores its data in the volume /data.
func Image(t testing.TB) string {
	t.Helper()
	skip(t)
	if name := os.Getenv(ImageVariable); name != "" {
		return name
	}
	return derive(t, "databases", nil, "VOLUME /data")
}

// PostgresImage returns an image that behaves like the official postgres image. It declares
// the volume /var/lib/postgresql/data and stops on SIGINT.
func PostgresImage(t testing.TB) string {
	t.Helper()
	if image := os.Getenv(postgresVariable); image != "" {
		return image
	}
	return derive(t, "postgres", nil, postgresConfig()...)
}

// PostgresOnlyImage is like PostgresImage, but is smaller and needs no package other than
// postgresql. It has no zstd, so the daemon compresses its dumps.
func PostgresOnlyImage(t testing.TB) string {
	t.Helper()
	testenv.MainJob(t)
	return deriveFrom(t, baseImage(t, onlyPostgres), "postgres", nil, postgresConfig()...)
}

// postgresVariable selects an image with the layout of PostgreSQL 18, as built by .ci/databases.
const postgresVariable = "TEST_POSTGRES_IMAGE"

// ForPostgresImage moves the data volumes in a compose file to where PostgresImage expects them.
func ForPostgresImage(file string) string {
	if os.Getenv(postgresVariable) == "" {
		return file
	}
	return strings.ReplaceAll(file, "/var/lib/postgresql/data", "/var/lib/postgresql")
}

func postgresConfig() []string {
	return []string{
		"ENV PGDATA=/var/lib/postgresql/data DBTEST_SERVER=postgres", "VOLUME /var/lib/postgresql/data",
		"STOPSIGNAL SIGINT", "EXPOSE 5432", `CMD ["postgres"]`,
	}
}

// PostGISImage returns an image that behaves like postgis/postgis. Its built-in init script
// creates the template database template_postgis and installs PostGIS there and in
// POSTGRES_DB.
func PostGISImage(t testing.TB) string {
	t.Helper()
	skip(t)
	control := Program(t, "/usr/share/postgresql/*/extension/postgis.control")
	return derive(t, "postgis", func(p packer) error { return p.postGIS(t, filepath.Dir(control)) }, postgresConfig()...)
}

// MariaDBImage returns an image that behaves like the official mariadb image. It declares
// the volume /var/lib/mysql.
func MariaDBImage(t testing.TB) string {
	t.Helper()
	return derive(t, "mariadb", nil, "ENV DBTEST_DATADIR=/var/lib/mysql DBTEST_SERVER=mariadbd", "VOLUME /var/lib/mysql", "EXPOSE 3306", `CMD ["mariadbd"]`)
}

// RedisImage returns an image that behaves like the official redis image. It declares the
// volume /data and, like Redis 8, loads every module in /usr/local/lib/redis/modules.
func RedisImage(t testing.TB) string {
	t.Helper()
	return derive(t, "redis", nil, "ENV DBTEST_SERVER=redis-server", "VOLUME /data", "WORKDIR /data", "EXPOSE 6379", `CMD ["redis-server"]`)
}

// BusyBoxImage is like Image, but its shell and basic tools are those of BusyBox, as in Alpine images.
func BusyBoxImage(t testing.TB) string {
	t.Helper()
	skip(t)
	busybox := Program(t, "/bin/busybox")
	return derive(t, "busybox-databases", func(p packer) error {
		list, err := exec.CommandContext(t.Context(), busybox, "--list").Output()
		err = errors.Join(err, p.program(t, busybox))
		for applet := range strings.FieldsSeq(string(list)) {
			// The entrypoint needs options that this applet lacks.
			if applet != "setpriv" {
				err = errors.Join(err, p.link("/usr/local/bin/"+applet, busybox))
			}
		}
		return err
	}, "VOLUME /data")
}

// derive returns an image that adds Dockerfile instructions, and optionally files, to the
// base image. The last element of its repository name is kind, so the compose loader
// detects the engine as it does for the official image.
func derive(t testing.TB, kind string, files func(packer) error, instructions ...string) string {
	t.Helper()
	skip(t)
	return deriveFrom(t, baseImage(t, allServers), kind, files, instructions...)
}

func deriveFrom(t testing.TB, base, kind string, files func(packer) error, instructions ...string) string {
	t.Helper()
	repository := "supervisord-test/" + kind
	if kind == "databases" {
		repository = "supervisord-test-databases"
	}
	tag := repository + ":" + digest(base, instructions, postGISInit)
	once(t, tag, func() {
		create := []string{"create"}
		commit := []string{"commit", "-c", `ENTRYPOINT ["/entry"]`, "-c", `CMD ["sh"]`}
		for _, instruction := range instructions {
			// Docker 20.10 rejects this instruction in a commit, but inherits it from the container.
			if signal, ok := strings.CutPrefix(instruction, "STOPSIGNAL "); ok {
				create = append(create, "--stop-signal="+signal)
			} else {
				commit = append(commit, "-c", instruction)
			}
		}
		id := docker(t, nil, append(create, base, "-")...)
		defer docker(t, nil, "rm", "-v", id)
		if files != nil {
			var archive bytes.Buffer
			p := packer{tar.NewWriter(&archive), map[string]bool{}}
			if err := errors.Join(files(p), p.Close()); err != nil {
				t.Fatal(err)
			}
			docker(t, &archive, "cp", "-", id+":/")
		}
		docker(t, nil, append(commit, id, tag)...)
	})
	return tag
}

func baseImage(t testing.TB, s servers) string {
	t.Helper()
	pg := filepath.Dir(filepath.Dir(Program(t, "/usr/lib/postgresql/*/bin/postgres")))
	inputs := []string{entry}
	for _, name := range append(s.programs(), pg+"/bin/postgres") {
		info, err := os.Stat(Program(t, name))
		if err != nil {
			t.Fatal(err)
		}
		inputs = append(inputs, fmt.Sprint(name, info.Size(), info.ModTime()))
	}
	tag := "supervisord-test/base:" + digest(inputs)
	once(t, tag, func() {
		r, w := io.Pipe()
		defer r.Close()
		go func() { w.CloseWithError(pack(t, w, pg, s)) }()
		docker(t, r, "import", "-c", "ENV PATH="+pg+"/bin:/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin", "-", tag)
	})
	return tag
}

func digest(inputs ...any) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, inputs...)))[:12]
}

// once calls build unless the image exists. A file lock keeps parallel tests and test
// binaries from building the same image twice.
func once(t testing.TB, tag string, build func()) {
	t.Helper()
	exists := func() bool { return exec.CommandContext(t.Context(), "docker", "image", "inspect", tag).Run() == nil }
	if exists() {
		return
	}
	defer testenv.Lock(t, "dbtest")()
	if !exists() {
		build()
	}
}

func docker(t testing.TB, stdin io.Reader, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), "docker", args...)
	cmd.Stdin, cmd.Stderr = stdin, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("docker %s: %v\n%s", args[0], err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// postGISInit is the init script that is built into PostGISImage.
const postGISInit = `pg_sql -c 'CREATE DATABASE template_postgis IS_TEMPLATE true'
for name in template_postgis "$POSTGRES_DB"; do
	pg_sql -d "$name" -c 'CREATE EXTENSION postgis' -c 'CREATE EXTENSION postgis_topology'
done
`

// postGIS adds the libraries and install scripts of PostGIS, without its upgrade scripts.
func (p packer) postGIS(t testing.TB, extensions string) error {
	version := regexp.MustCompile(`default_version = '(.*)'`)
	for _, name := range []string{"postgis", "postgis_topology"} {
		control := filepath.Join(extensions, name+".control")
		text, err := os.ReadFile(control)
		if err != nil {
			return err
		}
		found := version.FindSubmatch(text)
		if found == nil {
			return fmt.Errorf("%s has no default_version", control)
		}
		for _, file := range []string{control, fmt.Sprintf("%s/%s--%s.sql", extensions, name, found[1]), Program(t, "/usr/lib/postgresql/*/lib/"+name+"-3.so")} {
			if err := p.program(t, file); err != nil {
				return err
			}
		}
	}
	return p.put("/docker-entrypoint-initdb.d/10_postgis.sh", 0o644, []byte(postGISInit))
}

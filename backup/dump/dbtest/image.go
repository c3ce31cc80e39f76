package dbtest

import (
	"archive/tar"
	"bufio"
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// entry is the image's entrypoint.
//
//go:embed entry.sh
var entry string

// servers selects the databases of a base image.
type servers int

const (
	allServers servers = iota
	onlyPostgres
)

// programs returns the programs, other than PostgreSQL's, to copy into the image along
// with their dependencies.
func (s servers) programs() []string {
	tools := []string{
		"/bin/dash", "/bin/cat", "/bin/mkdir", "/bin/chown", "/bin/chmod", "/bin/cp", "/bin/rm", "/bin/sleep", "/bin/grep", "/usr/bin/head", "/usr/bin/tail",
		"/usr/bin/seq", "/usr/bin/tr", "/usr/bin/id", "/usr/bin/stat", "/bin/sync", "/bin/touch", "/usr/bin/sort", "/usr/bin/nice", "/usr/bin/ionice", "/usr/bin/setpriv", "/usr/bin/env", "/bin/ls",
		"/bin/sed", "/bin/mv", "/bin/ln", "/bin/date", "/usr/bin/du", "/usr/bin/cut", "/usr/bin/wc", "/usr/bin/stdbuf", "/usr/libexec/coreutils/libstdbuf.so",
	}
	if s == onlyPostgres {
		return tools
	}
	return slices.Concat(tools, redisModules(), []string{
		"/usr/bin/zstd", "/usr/sbin/mariadbd", "/usr/bin/mariadb", "/usr/bin/mariadb-dump", "/usr/bin/redis-server", "/usr/bin/redis-cli", "/usr/bin/redis-benchmark",
	})
}

// ImageVariable is the environment variable that selects another database
// image, such as one built by .ci/databases.
const ImageVariable = "TEST_DATABASES_IMAGE"

// redisModules returns the modules on this machine. The image needs their libraries.
func redisModules() []string {
	found, _ := filepath.Glob("/usr/lib/redis/modules/*.so") // the pattern is valid
	return found
}

// bulky reports whether a file is omitted from the base image to keep it small: the JIT
// compiler links LLVM, and PostGIS has an image of its own.
func bulky(name string) bool {
	base := filepath.Base(name)
	return strings.HasPrefix(base, "llvmjit") || strings.Contains(base, "postgis") || strings.HasPrefix(base, "address_standardizer") ||
		strings.Contains(name, "/contrib/") || strings.Contains(name, "/man/")
}

// packer writes local files to a tar archive, each at most once.
type packer struct {
	*tar.Writer
	seen map[string]bool
}

func pack(t testing.TB, to io.Writer, pg string, s servers) (err error) {
	p := packer{tar.NewWriter(to), map[string]bool{}}
	defer func() { err = errors.Join(err, p.Close()) }()
	for name, text := range map[string]string{
		"/entry":      entry,
		"/etc/passwd": "root:x:0:0::/:/bin/sh\npostgres:x:70:70::/data:/bin/sh\nmysql:x:71:71::/data:/bin/sh\nredis:x:72:72::/data:/bin/sh\n",
		"/etc/group":  "root:x:0:\npostgres:x:70:\nmysql:x:71:\nredis:x:72:\n",
	} {
		if err := p.put(name, 0o755, []byte(text)); err != nil {
			return err
		}
	}
	for _, dir := range []string{"tmp/", "run/mysqld/", "var/run/postgresql/", "var/lib/postgresql/data/", "var/lib/mysql/", "data/", "docker-entrypoint-initdb.d/"} {
		if err := p.WriteHeader(&tar.Header{Name: dir, Mode: 0o1777, Typeflag: tar.TypeDir}); err != nil {
			return err
		}
	}
	shared, err := filepath.Glob(pg + "/lib/*.so")
	if err != nil {
		return err
	}
	binaries, err := filepath.Glob(pg + "/bin/*")
	if err != nil {
		return err
	}
	for _, name := range slices.DeleteFunc(slices.Concat(s.programs(), shared, binaries), bulky) {
		if err := p.program(t, name); err != nil {
			return err
		}
	}
	if err := p.link("/bin/sh", "dash"); err != nil {
		return err
	}
	for _, dir := range []string{"/usr/share/postgresql/" + filepath.Base(pg), "/usr/share/zoneinfo/Etc", "/usr/lib/locale/C.utf8"} {
		if err := p.tree(dir, dir); err != nil {
			return err
		}
	}
	if s == onlyPostgres {
		return nil
	}
	return p.mariaDB(t)
}

// mariaDB adds MariaDB's shared files and an initialized data directory.
func (p packer) mariaDB(t testing.TB) (err error) {
	if err := p.tree("/usr/share/mysql", "/usr/share/mysql"); err != nil {
		return err
	}
	seed, err := os.MkdirTemp("/tmp", "dbtest-seed-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(seed)) }()
	cmd := exec.CommandContext(t.Context(), Program(t, "/usr/bin/mariadb-install-db"), "--no-defaults", "--user=root", "--datadir="+seed, "--skip-test-db", "--auth-root-authentication-method=normal", "--innodb-log-file-size=16M")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("mariadb-install-db: %w: %s", err, out)
	}
	return p.tree(seed, "/seed/mysql")
}

func (p packer) put(name string, mode int64, text []byte) error {
	if p.seen[name] {
		return nil
	}
	p.seen[name] = true
	if err := p.WriteHeader(&tar.Header{Name: strings.TrimPrefix(name, "/"), Mode: mode, Size: int64(len(text)), Typeflag: tar.TypeReg}); err != nil {
		return err
	}
	_, err := p.Write(text)
	return err
}

func (p packer) link(name, to string) error {
	return p.WriteHeader(&tar.Header{Name: strings.TrimPrefix(name, "/"), Linkname: to, Typeflag: tar.TypeSymlink, Mode: 0o777})
}

// program adds a program or library and the shared libraries it needs.
func (p packer) program(t testing.TB, name string) error {
	text, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	if err := p.put(name, 0o755, text); err != nil {
		return err
	}
	if !bytes.HasPrefix(text, []byte("\x7fELF")) {
		return nil
	}
	out, err := exec.CommandContext(t.Context(), "ldd", name).Output()
	if err != nil {
		return fmt.Errorf("ldd %s: %w", name, err)
	}
	lines := bufio.NewScanner(bytes.NewReader(out))
	for lines.Scan() {
		for word := range strings.FieldsSeq(lines.Text()) {
			if !strings.HasPrefix(word, "/") {
				continue
			}
			if p.seen[word] {
				continue
			}
			lib, err := os.ReadFile(word)
			if err != nil {
				return err
			}
			if err := p.put(word, 0o755, lib); err != nil {
				return err
			}
		}
	}
	return lines.Err()
}

// tree adds a directory under another name.
func (p packer) tree(dir, as string) error {
	return filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || bulky(name) {
			return err
		}
		text, err := os.ReadFile(name)
		if errors.Is(err, fs.ErrNotExist) {
			// Skip a dangling symlink.
			return nil
		}
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(dir, name)
		if err != nil {
			return err
		}
		return p.put(filepath.Join(as, rel), 0o644, text)
	})
}

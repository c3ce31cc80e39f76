// Package dbtest runs real databases for tests. Each runs in its own directory
// as a non-root account and is stopped when the test ends.
package dbtest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// DB is a running database.
type DB struct {
	// Env is the environment that points the tools of backup/dump at the
	// database.
	Env []string
	Dir string
	// Address is the listen address. User is an administrator whose password is
	// Password.
	Address, User string
	// Client is the path of the MariaDB, MySQL or Redis client.
	Client string

	t    testing.TB
	as   *syscall.Credential
	argv []string
	stop syscall.Signal
	cmd  *exec.Cmd
}

// Password is the administrator's password.
const Password = "it's a $ecret"

func skip(t testing.TB) {
	t.Helper()
	testenv.CI(t)
}

// Program returns the path of a program, or skips the test if it is not
// installed.
func Program(t testing.TB, patterns ...string) string {
	t.Helper()
	for _, p := range patterns {
		if found, _ := filepath.Glob(p); len(found) > 0 {
			return found[len(found)-1]
		}
	}
	testenv.Missing(t, strings.Join(patterns, " or "))
	return ""
}

func newDB(t testing.TB, accounts ...string) *DB {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "dbtest-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	// The tools that access this directory run as another account.
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	db := &DB{Dir: dir, t: t, stop: syscall.SIGTERM}
	if os.Getuid() != 0 {
		return db
	}
	for _, name := range append(accounts, "nobody") {
		u, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, _ := strconv.ParseUint(u.Uid, 10, 32)
		gid, _ := strconv.ParseUint(u.Gid, 10, 32)
		db.as = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
		if err := os.Chown(dir, int(uid), int(gid)); err != nil {
			t.Fatal(err)
		}
		return db
	}
	testenv.Missing(t, "an account that is not root")
	return nil
}

// Run runs a program as the database's account.
func (db *DB) Run(name string, args ...string) {
	db.t.Helper()
	cmd := exec.CommandContext(db.t.Context(), name, args...)
	cmd.Dir, cmd.SysProcAttr = db.Dir, &syscall.SysProcAttr{Credential: db.as}
	if out, err := cmd.CombinedOutput(); err != nil {
		db.t.Fatalf("%s: %v\n%s", name, err, out)
	}
}

// Start starts the database, or restarts it after it was killed.
func (db *DB) Start() {
	db.t.Helper()
	out, err := os.OpenFile(filepath.Join(db.Dir, "out.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o666)
	if err != nil {
		db.t.Fatal(err)
	}
	defer out.Close()
	db.cmd = exec.Command(db.argv[0], db.argv[1:]...)
	db.cmd.Dir, db.cmd.Stdout, db.cmd.Stderr = db.Dir, out, out
	db.cmd.SysProcAttr = &syscall.SysProcAttr{Credential: db.as, Pdeathsig: syscall.SIGKILL, Setpgid: true}
	if err := db.cmd.Start(); err != nil {
		db.t.Fatal(err)
	}
	db.t.Cleanup(func() { db.End(db.stop) })
}

// End sends the database a signal and waits for it to exit.
func (db *DB) End(sig syscall.Signal) {
	if db.cmd == nil {
		return
	}
	pid := db.cmd.Process.Pid
	if sig == syscall.SIGKILL {
		// Kill the process group, since PostgreSQL has one process per
		// connection.
		pid = -pid
	}
	_ = syscall.Kill(pid, sig)
	_ = db.cmd.Wait()
	db.cmd = nil
}

// Until waits for ok to succeed, with a timeout long enough for the slowest
// machine.
func Until(t testing.TB, what string, ok func() error) {
	t.Helper()
	wait.Until(t, what, func(context.Context) error { return ok() }, wait.Backoff(50*time.Millisecond, time.Second))
}

// Shell runs a client with the database's environment and returns its output.
func (db *DB) Shell(input string, argv ...string) (string, error) {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), db.Env...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", argv[0], err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

// Must is like Shell but fails the test on error.
func (db *DB) Must(input string, argv ...string) string {
	db.t.Helper()
	out, err := db.Shell(input, argv...)
	if err != nil {
		db.t.Fatal(err)
	}
	return out
}

func freePort(t testing.TB) string {
	t.Helper()
	_, port, _ := strings.Cut(testenv.FreeAddress(t), ":")
	return port
}

// Postgres starts a server with the database "shop" and a password-protected
// administrator. Settings have the form "name=value".
func Postgres(t testing.TB, settings ...string) *DB {
	t.Helper()
	skip(t)
	bin := filepath.Dir(Program(t, "/usr/lib/postgresql/*/bin/postgres"))
	db := newDB(t, "postgres")
	secret := filepath.Join(db.Dir, "password")
	if err := os.WriteFile(secret, []byte(Password+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	data := filepath.Join(db.Dir, "data")
	db.Run(filepath.Join(bin, "initdb"), "-D", data, "-U", "boss", "--auth=scram-sha-256", "--pwfile="+secret, "--no-sync", "-E", "UTF8", "--locale=C.UTF-8")
	port := freePort(t)
	db.argv = []string{filepath.Join(bin, "postgres"), "-D", data, "-p", port, "-h", "127.0.0.1", "-k", db.Dir, "-c", "fsync=off", "-c", "full_page_writes=off"}
	for _, s := range settings {
		db.argv = append(db.argv, "-c", s)
	}
	db.stop = syscall.SIGINT
	db.Address, db.User = "127.0.0.1:"+port, "boss"
	db.Env = []string{"PGHOST=" + db.Dir, "PGPORT=" + port, "POSTGRES_USER=boss", "POSTGRES_PASSWORD_FILE=" + secret, "POSTGRES_DB=shop", "PGUSER=boss", "PGPASSWORD=" + Password}
	db.Start()
	Until(t, "PostgreSQL", func() error { _, err := db.Shell("", "psql", "-d", "postgres", "-c", "SELECT 1"); return err })
	db.Must("", "createdb", "shop")
	return db
}

// wrap returns a PATH that starts with wrappers that point the installed
// clients at this server. Otherwise the tools would use the default address,
// which may belong to another server. Calls with an explicit port (-p) pass
// through unchanged.
func (db *DB) wrap(where string, clients ...string) string {
	dir := filepath.Join(db.Dir, "bin")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		db.t.Fatal(err)
	}
	for _, name := range clients {
		whole := "/usr/bin/" + name
		if _, err := os.Stat(whole); err != nil {
			continue
		}
		script := "#!/bin/sh\nfor a; do [ \"$a\" = -p ] && exec " + whole + " \"$@\"; done\nexec " + whole + " " + where + " \"$@\"\n"
		if err := os.WriteFile(filepath.Join(dir, name), []byte(script), 0o755); err != nil {
			db.t.Fatal(err)
		}
	}
	return dir + ":" + os.Getenv("PATH")
}

// MariaDB starts a server with the database "shop" and a password-protected
// administrator.
func MariaDB(t testing.TB) *DB {
	t.Helper()
	return MariaDBWith(t)
}

// MariaDBWith is MariaDB with more command-line options.
func MariaDBWith(t testing.TB, options ...string) *DB {
	t.Helper()
	skip(t)
	server := Program(t, "/usr/sbin/mariadbd")
	installer := Program(t, "/usr/bin/mariadb-install-db")
	db := newDB(t, "mysql")
	db.Run("env", "TMPDIR="+db.Dir, installer, "--no-defaults", "--datadir="+filepath.Join(db.Dir, "data"), "--skip-test-db", "--auth-root-authentication-method=normal", "--innodb-log-file-size=8M")
	db.sql(server, "mariadb", append([]string{"--innodb-log-file-size=64M"}, options...)...)
	return db
}

// MySQL is like MariaDB but starts MySQL. Debian 12 does not package it, and no
// machine has both.
func MySQL(t testing.TB) *DB {
	t.Helper()
	skip(t)
	if _, err := os.Stat("/usr/sbin/mariadbd"); err == nil {
		testenv.Inapplicable(t, "this machine has MariaDB; make test-databases runs MySQL")
	}
	server := Program(t, "/usr/sbin/mysqld")
	db := newDB(t, "mysql")
	db.Run(server, "--no-defaults", "--initialize-insecure", "--datadir="+filepath.Join(db.Dir, "data"))
	db.sql(server, "mysql", "--innodb-redo-log-capacity=64M", "--mysqlx=OFF", "--secure-file-priv=")
	return db
}

// sql starts a server on its freshly initialized data directory. word is the
// prefix of its client and variable names.
func (db *DB) sql(server, word string, options ...string) {
	db.t.Helper()
	setUp := filepath.Join(db.Dir, "init.sql")
	quoted := "'" + strings.ReplaceAll(Password, "'", "''") + "'"
	text := "ALTER USER root@localhost IDENTIFIED BY " + quoted + ";\nCREATE DATABASE IF NOT EXISTS shop;\n" +
		"CREATE USER IF NOT EXISTS boss@'%' IDENTIFIED BY " + quoted + ";\nGRANT ALL ON *.* TO boss@'%' WITH GRANT OPTION;\n"
	if err := os.WriteFile(setUp, []byte(text), 0o644); err != nil {
		db.t.Fatal(err)
	}
	socket, port := filepath.Join(db.Dir, "s"), freePort(db.t)
	db.Address, db.User = "127.0.0.1:"+port, "boss"
	// A server that starts deletes all temporary tables in its tmpdir, even those of other servers.
	options = append(options, "--tmpdir="+db.Dir)
	db.argv = append([]string{server, "--no-defaults", "--datadir=" + filepath.Join(db.Dir, "data"), "--bind-address=127.0.0.1", "--port=" + port, "--socket=" + socket, "--pid-file=" + filepath.Join(db.Dir, "pid"),
		"--init-file=" + setUp, "--innodb-buffer-pool-size=64M", "--innodb-flush-log-at-trx-commit=0"}, options...)
	dump := map[string]string{"mariadb": "mariadb-dump", "mysql": "mysqldump"}[word]
	Program(db.t, "/usr/bin/"+word)
	db.Client = filepath.Join(db.Dir, "bin", word)
	db.Env = []string{"PATH=" + db.wrap("--socket="+socket, word, dump), strings.ToUpper(word) + "_ROOT_PASSWORD=" + Password, strings.ToUpper(word) + "_DATABASE=shop", "MYSQL_PWD=" + Password}
	db.Start()
	Until(db.t, server, func() error {
		_, err := db.Shell("SELECT 1;", db.Client, "-uroot", "shop")
		return err
	})
}

// Redis starts a password-protected server.
func Redis(t testing.TB) *DB {
	t.Helper()
	return RedisWith(t)
}

// RedisWith is Redis with more command-line options, which may include --requirepass.
func RedisWith(t testing.TB, options ...string) *DB {
	t.Helper()
	password := Password
	if i := slices.Index(options, "--requirepass"); i >= 0 {
		password = options[i+1]
	}
	skip(t)
	// Valkey's packages and image also provide this name.
	server := Program(t, "/usr/bin/redis-server")
	Program(t, "/usr/bin/redis-cli")
	db := newDB(t, "redis", "valkey")
	temporary := filepath.Join(db.Dir, "tmp")
	if err := os.Mkdir(temporary, 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(temporary, 0o1777); err != nil {
		t.Fatal(err)
	}
	port := freePort(t)
	db.Address = "127.0.0.1:" + port
	db.argv = []string{server, "--port", port, "--bind", "127.0.0.1", "--dir", db.Dir, "--requirepass", Password, "--appendonly", "yes"}
	db.argv = append(db.argv, options...)
	db.Env = []string{"PATH=" + db.wrap("-p "+port, "redis-cli", "valkey-cli"), "TMPDIR=" + temporary}
	if password != "" {
		db.Env = append(db.Env, "REDIS_PASSWORD="+password, "REDISCLI_AUTH="+password)
	}
	db.Client = filepath.Join(db.Dir, "bin", "redis-cli")
	db.Start()
	Until(t, "Redis", func() error {
		out, err := db.Shell("", db.Client, "--no-auth-warning", "PING")
		if err == nil && out != "PONG" {
			err = fmt.Errorf("it answers %q", out)
		}
		return err
	})
	return db
}

package dump

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/backup"
)

// CheckRestore checks the account's privileges. On a fresh server, any account can replace its own databases.
func (m *mysql) CheckRestore(ctx context.Context, c backup.Content) error {
	err := m.mayCreate(ctx, c)
	if m.Fresh && len(c.Databases) > 0 && errors.Is(err, ErrCannotRestore) {
		return nil
	}
	return err
}

// mayCreate checks that the account may create the databases that a restore needs: one
// to load into, and one for the replaced tables.
func (m *mysql) mayCreate(ctx context.Context, c backup.Content) error {
	needed := []string{RestorePrefix + "0"}
	for _, d := range c.Databases {
		needed = append(needed, fit(d.Name, kept+"0"))
	}
	for _, name := range needed {
		// No restore has the number 0, so this always fails. The server checks privileges
		// before it reports the unknown database.
		_, err := m.sql(ctx, "", "CREATE TABLE "+quoteName(name)+".svd_probe (n int);")
		switch myErrorCode(err) {
		case myUnknownDatabase:
		case myReadOnly:
			return ErrReplica
		case myDatabaseDenied, myTableDenied:
			user, err := m.sql(ctx, "", "SELECT CURRENT_USER();")
			if err != nil {
				return fmt.Errorf("query the account's name: %w", err)
			}
			return fmt.Errorf("%w: account %s may not create databases; set MYSQL_ROOT_PASSWORD to the server's root password, "+
				"and remove MYSQL_RANDOM_ROOT_PASSWORD or MARIADB_ROOT_PASSWORD_HASH", ErrCannotRestore, user)
		default:
			if err != nil {
				return fmt.Errorf("query the account's privileges: %w", err)
			}
		}
	}
	return nil
}

// Error codes that MySQL and MariaDB share.
const (
	myDatabaseDenied  = 1044
	myUnknownDatabase = 1049
	myUnknownColumn   = 1054
	myUnknownKey      = 1091
	myUnknownSession  = 1094
	myUnknownAccount  = 1133
	myUnknownGrant    = 1141
	myTableDenied     = 1142
	myColumnDenied    = 1143
	myUnknownTable    = 1146
	myPrivilegeDenied = 1227
	myUnsupported     = 1235
	myReadOnly        = 1290
	myInvalidView     = 1356
	myRoutineDenied   = 1370
	myAccountFailed   = 1396
	myUnknownDefiner  = 1449
)

// myErrorCode returns the server's error code in a client's error, or 0.
func myErrorCode(err error) int {
	tool, ok := errors.AsType[*ToolError](err)
	if !ok {
		return 0
	}
	_, rest, _ := strings.CutLast(tool.Words, "ERROR ")
	number, _, _ := strings.Cut(rest, " ")
	code, _ := strconv.Atoi(number)
	return code
}

// allowLargeRows raises max_allowed_packet and returns a function that resets it. A dump
// writes binary values in hexadecimal, so a row that fit the limit when it was inserted
// may exceed it when it is restored. If the account may not change the limit, only such
// rows fail, and the server reports them.
func (m *mysql) allowLargeRows(ctx context.Context) (reset func()) {
	return m.setGlobal(ctx, "max_allowed_packet", "1073741824", "TRUE")
}

// allowFunctions lets a server with a binary log create the functions that are not declared DETERMINISTIC, and
// returns a function that resets that. The server that was backed up has allowed them at least once.
func (m *mysql) allowFunctions(ctx context.Context) (reset func()) {
	return m.setGlobal(ctx, "log_bin_trust_function_creators", "1", "@@GLOBAL.log_bin")
}

// setGlobal changes a numeric variable if a condition holds and the account may, and returns a function that resets it.
// Otherwise the server reports the statements that needed the change.
func (m *mysql) setGlobal(ctx context.Context, variable, value, condition string) (reset func()) {
	// The sessions of a claim would wait for a client that has outlived its interruption.
	m = &mysql{tools: m.tools}
	before, err := m.sql(ctx, "", fmt.Sprintf("SELECT @@GLOBAL.%[1]s + 0 FROM DUAL WHERE %[3]s AND @@GLOBAL.%[1]s <> %[2]s;", variable, value, condition))
	if _, invalid := strconv.Atoi(before); err != nil || invalid != nil {
		return func() {}
	}
	if _, err := m.sql(ctx, "", "SET GLOBAL "+variable+" = "+value+";"); err != nil {
		return func() {}
	}
	return func() {
		ctx, cancel := m.cleanup(ctx)
		defer cancel()
		// If this fails, the value lasts until the server restarts, which harms no data.
		_, _ = m.sql(ctx, "", "SET GLOBAL "+variable+" = "+before+";")
	}
}

package dump

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
)

// myAccount is a server account or role.
type myAccount struct {
	// Name is quoted for use in SQL.
	Name   string   `json:"name"`
	Create string   `json:"create"`
	Grants []string `json:"grants"`
}

// accountNames lists the account names, quoted for SQL. MariaDB roles have no
// host.
func accountNames(ctx context.Context, s *session) (names []string, mariadb bool, err error) {
	role, err := s.one(ctx, "SELECT COUNT(*) FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = 'mysql' AND TABLE_NAME = 'user' AND COLUMN_NAME = 'is_role';")
	if err != nil {
		return nil, false, err
	}
	mariadb = role == "1"
	is := "'N'"
	if mariadb {
		is = "is_role"
	}
	lines, err := s.ask(ctx, "SELECT User, Host, "+is+" FROM mysql.user ORDER BY 3 DESC, 1, 2;")
	for _, line := range lines {
		f := strings.Split(line, "\t")
		if len(f) != 3 {
			return nil, false, fmt.Errorf("unexpected response from the database: %q", line)
		}
		name := quoteMy(unescapeField(f[0])) + "@" + quoteMy(unescapeField(f[1]))
		if f[2] == "Y" {
			name = quoteName(unescapeField(f[0]))
		}
		names = append(names, name)
	}
	return names, mariadb, err
}

// dumpAccounts returns the server's accounts, and entries for Content.Left.
func (m *mysql) dumpAccounts(ctx context.Context) (all []myAccount, left []string) {
	var r accountReader
	all, err := withShowSession(ctx, m.tools, "", r.read)
	// The server lists accounts that it has not loaded. Asking for one closes the session.
	for r.current != "" && slices.Contains([]int{myUnknownAccount, myUnknownGrant, myAccountFailed}, myErrorCode(err)) {
		left = append(left, "account "+r.current+": the server ignores it, as it does host names with skip-name-resolve")
		r = accountReader{skip: append(r.skip, r.current)}
		all, err = withShowSession(ctx, m.tools, "", r.read)
	}
	second := ""
	if err == nil {
		second, err = m.sql(ctx, "", mySecondaryPasswords)
	}
	if code := myErrorCode(err); code == myTableDenied || code == myDatabaseDenied {
		left = append(left, "accounts and grants: the backup account may not read them")
	} else if err != nil {
		left = append(left, fmt.Sprintf("accounts and grants: %v", withoutStatement(err)))
	}
	for name := range strings.Lines(second) {
		left = append(left, "the second password of account "+strings.TrimSpace(name))
	}
	return all, left
}

type accountReader struct {
	skip []string
	// current is the account that was queried last.
	current string
}

// read returns the server's accounts with their stored passwords and grants.
func (r *accountReader) read(ctx context.Context, s *session) ([]myAccount, error) {
	names, mariadb, err := accountNames(ctx, s)
	if err != nil {
		return nil, err
	}
	version, err := s.one(ctx, "SELECT VERSION();")
	if err == nil && !mariadb && !strings.HasPrefix(version, "5.") {
		// Stored passwords may contain arbitrary bytes.
		_, err = s.ask(ctx, "SET SESSION print_identified_with_as_hex = ON;")
	}
	if err != nil {
		return nil, err
	}
	all := make([]myAccount, 0, len(names))
	for _, name := range names {
		if slices.Contains(r.skip, name) {
			continue
		}
		r.current = name
		a := myAccount{Name: name, Create: "CREATE ROLE IF NOT EXISTS " + name}
		if !strings.HasPrefix(name, "`") {
			create, err := s.one(ctx, "SHOW CREATE USER "+name+";")
			if err != nil {
				return nil, err
			}
			a.Create = strings.Replace(unescapeField(create), "CREATE USER ", "CREATE USER IF NOT EXISTS ", 1)
		}
		grants, err := s.ask(ctx, "SHOW GRANTS FOR "+name+";")
		if err != nil {
			return nil, err
		}
		for _, g := range grants {
			a.Grants = append(a.Grants, unescapeField(g))
		}
		all = append(all, a)
	}
	return all, nil
}

// mySecondaryPasswords lists the accounts that retain a secondary password, which no
// statement shows. MariaDB and older MySQL versions have none and treat this
// query as a comment.
const mySecondaryPasswords = "/*!80014 SELECT CONCAT(User, '@', Host) FROM mysql.user WHERE JSON_CONTAINS_PATH(User_attributes, 'one', '$.additional_password') */;"

// myAccounts holds the statements that restore accounts.
type myAccounts struct {
	// Create and Grants are for the accounts that the server lacks.
	Create []string `json:"create"`
	Grants []string `json:"grants"`
	// Former holds the dumped grants of the accounts that already exist.
	Former []string `json:"former"`
}

// plan compares the accounts in a dump with the server's accounts.
func (p *myAccounts) plan(ctx context.Context, m *mysql, r io.Reader) (notes []string, err error) {
	var all []myAccount
	if err := readJSON(serverMember, r, &all); err != nil || len(all) == 0 {
		return nil, err
	}
	there, err := withShowSession(ctx, m.tools, "", func(ctx context.Context, s *session) ([]string, error) {
		names, _, err := accountNames(ctx, s)
		return names, err
	})
	if err != nil {
		return []string{fmt.Sprintf("accounts were not restored: %v", err)}, nil
	}
	for _, a := range all {
		if slices.Contains(there, a.Name) {
			p.Former = append(p.Former, a.Grants...)
			continue
		}
		if m.NoPasswords {
			notes = append(notes, "account "+a.Name+" was not created")
			continue
		}
		p.Create = append(p.Create, a.Create)
		p.Grants = append(p.Grants, a.Grants...)
	}
	return notes, nil
}

// create creates the missing accounts. Their grants are applied later, once the objects they name exist.
func (p *myAccounts) create(ctx context.Context, m *mysql) (notes []string) {
	if failed, err := runAll(ctx, m, statementsIn("", p.Create)); err != nil {
		notes = append(notes, fmt.Sprintf("some accounts were not restored (%d): %v", len(failed), err))
	}
	return notes
}

func giveGrants(ctx context.Context, m *mysql, grants []string) (notes []string) {
	if failed, err := runAll(ctx, m, statementsIn("", grants)); err != nil {
		notes = append(notes, fmt.Sprintf("some grants were not restored (%d): %v", len(failed), err))
	}
	return notes
}

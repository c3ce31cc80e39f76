package dump

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
)

// A dump is loaded by one main client. Only the INSERT statements of a large table go to several clients in turn.
// The main client has committed all earlier statements by then, and runs no later one until all rows are committed.

const (
	// mySerialBytes is the amount of each table's statements that the main client loads alone.
	mySerialBytes = 2 << 20
	// myLargeStatement is the size from which a statement runs alone on the main client. A client retains the
	// memory for its largest statement until it exits.
	myLargeStatement = 4 << 20
	// myClientMemory is what a client and its connection need for a statement, and myServerMemory is what a
	// server needs in addition to its buffer pool.
	myClientMemory = 64 << 20
	myServerMemory = 128 << 20
)

// myParallel distributes the statements of a dump.
type myParallel struct {
	tools
	database string
	// clients starts with the main client, and has at most mostClients.
	clients     []*myLoader
	mostClients int
	// table is the quoted name of the table whose rows are being loaded, or "". planned is set once spread has run for it.
	table   string
	planned bool
	// active is the number of clients that load the table, and turn is the index of the current statement's client.
	active, turn              int
	tableBytes, statementSize int
	// held is the current statement if it is for an extra client, which gets it only once its size is known.
	held []byte
}

// loadParallel loads a dump into a database.
func (m *mysql) loadParallel(ctx context.Context, dump *confined, database string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	main := m.startLoader(ctx, database)
	p := myParallel{tools: m.tools, database: database, clients: []*myLoader{main}, mostClients: m.loadJobs(), active: 1}
	_, err := main.WriteString(m.preamble)
	if err == nil {
		err = p.load(ctx, dump)
	}
	// The main client holds the claim, so it is the last to exit.
	for _, client := range slices.Backward(p.clients) {
		if failure := client.close(err); err == nil {
			err = failure
		}
	}
	return err
}

var myInsert = regexp.MustCompile(`^INSERT INTO (` + myQuotedName + `) `)

func (p *myParallel) load(ctx context.Context, dump *confined) error {
	// ending holds the last two bytes. Within rows, a line ends with a semicolon only if the statement does.
	var ending [2]byte
	for dump.err == nil {
		dump.next()
		text := dump.pending
		if string(ending[:]) == ";\n" {
			if err := p.startStatement(ctx, text, dump.inCode); err != nil {
				return err
			}
		}
		if p.table == "" && bytes.Contains(text, []byte(" WITHOUT OVERLAPS")) {
			// Such a key takes gap locks, and the catalog of most servers does not show it.
			p.mostClients = 1
		}
		if err := p.write(text); err != nil {
			return err
		}
		for _, b := range text[max(0, len(text)-len(ending)):] {
			ending = [2]byte{ending[1], b}
		}
	}
	if !errors.Is(dump.err, io.EOF) {
		return fmt.Errorf("read input: %w", dump.err)
	}
	return p.sendHeld()
}

// write adds text to the current statement.
func (p *myParallel) write(text []byte) error {
	p.tableBytes += len(text)
	if p.statementSize += len(text); p.statementSize > myLargeStatement {
		if err := p.awaitAll(); err != nil {
			return err
		}
		p.turn = 0
	}
	if p.held = append(p.held, text...); p.turn > 0 {
		return nil
	}
	return p.sendHeld()
}

func (p *myParallel) sendHeld() error {
	_, err := p.clients[p.turn].Write(p.held)
	p.held = p.held[:0]
	return err
}

// startStatement selects the client for the statement that starts with text.
func (p *myParallel) startStatement(ctx context.Context, text []byte, inCode bool) error {
	if bytes.HasPrefix(text, []byte("LOCK TABLES ")) {
		// Other clients would wait for this lock.
		p.mostClients = 1
	}
	table := ""
	if match := myInsert.FindSubmatch(text); match != nil && !inCode {
		table = string(match[1])
	}
	sameTable := table != "" && table == p.table
	if err := p.endStatement(sameTable); err != nil {
		return err
	}
	if !sameTable {
		p.table, p.planned = table, false
		p.active, p.turn, p.tableBytes = 1, 0, 0
		return nil
	}
	if !p.planned && p.tableBytes >= mySerialBytes && p.mostClients > 1 {
		p.planned = true
		if err := p.spread(ctx); err != nil {
			return fmt.Errorf("load table %s: %w", table, err)
		}
	}
	p.turn = (p.turn + 1) % p.active
	_, err := p.clients[p.turn].await()
	return err
}

// endStatement requests the outcome of the current statement. It waits for all clients unless more rows may overlap it.
func (p *myParallel) endStatement(moreRows bool) error {
	large := p.statementSize > myLargeStatement
	if p.statementSize = 0; p.active == 1 {
		return nil
	}
	if err := p.sendHeld(); err != nil {
		return err
	}
	if err := p.clients[p.turn].request("''"); err != nil || (moreRows && !large) {
		return err
	}
	return p.awaitAll()
}

func (p *myParallel) awaitAll() error {
	for _, client := range p.clients {
		if _, err := client.await(); err != nil {
			return err
		}
	}
	return nil
}

// myUnordered returns an expression that is 1 if a table is the same in whichever order its rows arrive, and its
// inserts take no gap locks.
func myUnordered(table string) string {
	where := " WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = " + quoteMy(table)
	return `IF(@@foreign_key_checks = 0
	AND (SELECT MIN(ENGINE = 'InnoDB' AND TABLE_TYPE = 'BASE TABLE') FROM information_schema.TABLES` + where + `)
	AND (SELECT MAX(INDEX_NAME = 'PRIMARY') AND MIN(INDEX_TYPE = 'BTREE') FROM information_schema.STATISTICS` + where + `), 1, 0)`
}

// myLoadFacts describes the main client's session and its server.
type myLoadFacts struct {
	Mode, Zone, Names, Collate string
	Unique                     int
	// Connections and Limit are the server's, and Own and OwnLimit are the account's. An OwnLimit of 0 means no limit.
	Connections, Limit, Own, OwnLimit int64
	Buffers                           int64
}

// myLoadFactsQuery is an expression for myLoadFacts. It fails on a server without InnoDB.
const myLoadFactsQuery = `JSON_OBJECT('mode', @@sql_mode, 'zone', @@time_zone, 'names', @@character_set_client,
	'collate', @@collation_connection, 'unique', IF(@@unique_checks, 1, 0),
	'connections', (SELECT COUNT(*) FROM information_schema.PROCESSLIST), 'limit', @@max_connections,
	'own', (SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = SUBSTRING_INDEX(USER(), '@', 1)),
	'ownLimit', @@max_user_connections, 'buffers', @@innodb_buffer_pool_size)`

// settings returns the statements that give another client the settings of the main client. That client must
// stay connected while the main client loads large statements.
func (f myLoadFacts) settings() string {
	return fmt.Sprintf("SET NAMES %s COLLATE %s;\nSET wait_timeout = 86400;\n"+
		"SET time_zone = %s, unique_checks = %d, foreign_key_checks = 0, sql_mode = %s;\n",
		quoteMy(f.Names), quoteMy(f.Collate), quoteMy(f.Zone), f.Unique, quoteMy(f.Mode))
}

// clients returns the number of clients for the table. They leave half of the free connections and memory to the application.
func (f myLoadFacts) clients(m memory, most int) int {
	free := f.Limit - f.Connections
	if f.OwnLimit > 0 {
		free = min(free, f.OwnLimit-f.Own)
	}
	return int(max(1, min(int64(most), 1+free/2, m.budget(f.Buffers+myServerMemory)/myClientMemory)))
}

// spread prepares more clients for the rest of the table's rows.
func (p *myParallel) spread(ctx context.Context) error {
	if unordered, err := p.clients[0].ask("", myUnordered(unquoteName(p.table))); err != nil || unordered != "1" {
		return err
	}
	m, err := p.memory(ctx)
	if err != nil {
		return err
	}
	response, err := p.clients[0].ask("", myLoadFactsQuery)
	if err != nil {
		return err
	}
	facts, err := decode[myLoadFacts]([]string{response})
	if err != nil {
		return err
	}
	for wanted := facts[0].clients(m, p.mostClients); p.active < wanted; p.active++ {
		isNew := p.active == len(p.clients)
		if isNew {
			p.clients = append(p.clients, p.startLoader(ctx, p.database))
		}
		if _, err := p.clients[p.active].ask(facts[0].settings(), "''"); err != nil {
			// The server has rejected the connection, or closed it while it was idle. The client has no
			// uncommitted rows, so the load continues without it.
			_ = p.clients[p.active].close(err)
			p.clients = slices.Delete(p.clients, p.active, p.active+1)
			if isNew {
				p.mostClients = p.active
			}
			break
		}
	}
	return nil
}

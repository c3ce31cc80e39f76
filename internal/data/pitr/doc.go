// Package pitr archives the write-ahead log (WAL) of PostgreSQL services and replays it, for
// point-in-time recovery.
//
// The database's host creates a replication slot, takes base backups with pg_basebackup,
// and commits an empty transaction at intervals, so that an idle database has a recent
// transaction to stop at. A receiver, on another host if possible, streams the WAL into a
// spool directory with pg_receivewal. It is a container that outlives the daemon. The
// receiver's daemon uploads the spool in pieces and records its progress in the state.
//
// A piece is an immutable file with a range of complete WAL records. Its name has the range
// and the time of its last transaction, and its signature covers the name. A listing
// therefore shows every gap, and the state shows whether the end is missing. PostgreSQL
// itself takes missing or damaged WAL for the end of the log, so a replay is accepted only
// if the server reports the position that was expected.
//
// A chain follows a switch or a failover to the next timeline; see timelines.go.
//
// The uploader never adds to a chain that another copy of the state has continued; see fork.go.
//
// Files in a target are named CLUSTER/SERVICE.wal/BASE.* and CLUSTER/SERVICE.wal/CHAIN/PIECE.
package pitr

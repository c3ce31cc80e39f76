package peer

import (
	"encoding/json"
	"net/netip"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/overload"
	"github.com/supervisord/supervisord/internal/decide/preflight"
	"github.com/supervisord/supervisord/internal/state"
)

// The calls. A host of the previous version must understand each name and the JSON names in each message.
// Calls for the leader return an exchange.NotLeaderError on other hosts.
const (
	// Propose commits a proposal that package state has encoded. The leader stamps it with its own time.
	Propose Call[json.RawMessage, exchange.Receipt] = "propose"
	// Standing returns the status of a host's Raft log.
	Standing Call[None, exchange.Standing] = "standing"
	// enter adds a Raft server or updates its address; see ServeEntries.
	enter Call[exchange.Entry, None] = "enter"
	// Newer waits briefly for a state that matches a query, and reports whether the host has one.
	Newer Call[StateQuery, bool] = "newer"
	// State writes a host's state as a snapshot, for a member that has no leader.
	State Stream[None] = "state"
	// Checksums returns nil if the host has no state that can be compared with the caller's.
	Checksums Call[ChecksumQuery, state.Checksums] = "checksums"

	// report gives a host's measurements to the leader; see ServeReports.
	report Bulk[reportBody, None] = "report"
	// round returns the latest planning round; see ServeRounds.
	round Bulk[None, exchange.Round] = "round"
	// Recall returns the frames of a host's own instances.
	Recall Bulk[RecallQuery, exchange.Memory] = "recall"
	// Frames returns the leader's frames to a host that may succeed it. It may omit services to limit the size.
	Frames Bulk[FramesQuery, exchange.Memory] = "frames"
	// Points returns the recorded usage of an instance.
	Points Call[exchange.PointsQuery, []exchange.Point] = "points"
	// Recorded returns metrics and events.
	Recorded Call[exchange.RecordedQuery, exchange.Recorded] = "recorded"
	// Decided returns a decision that the host made as the leader, or nil if it made none at that time.
	Decided Call[exchange.DecidedQuery, *exchange.Decided] = "decided"
	// Replay replays the host's recorded decisions.
	Replay Call[exchange.DecidedQuery, exchange.Replayed] = "replay"

	// Fetch ensures that an image is on the host.
	Fetch Call[ImageQuery, None] = "fetch"
	// Pulls returns the progress of the host's image pulls.
	Pulls Call[None, []exchange.ImagePull] = "pulls"
	// PullTag pulls a tag with the host's credentials, even if the host has it, and returns the tag's image.
	PullTag Call[ImageQuery, state.Pin] = "pull-tag"
	// Image writes a local image.
	Image Stream[ImageQuery] = "image"
	// Fingerprints identifies the host's copies of the named files and directories of the project.
	Fingerprints Call[[]string, map[string]state.Fingerprint] = "fingerprints"
	// Preflight responds to a query about the host's data, engine and nginx.
	Preflight Call[preflight.Query, preflight.Findings] = "preflight"
	// Candidates returns the containers that could be adopted: those of the spec's project, and the named ones.
	Candidates Call[CandidatesQuery, []state.Candidate] = "candidates"

	// Logs writes the log of an instance.
	Logs Stream[exchange.LogQuery] = "logs"
	// SavedLogs writes the logs of all removed instances.
	SavedLogs Stream[None] = "saved-logs"
	// Owners returns the ID of the instance that has opened each connection, or "" if that is not
	// certain. A connection is the client's address and then the server's.
	Owners Call[[][2]netip.AddrPort, []string] = "owners"

	// Tasks returns the progress of the host's tasks.
	Tasks Call[None, []exchange.TaskProgress] = "tasks"
	// Data writes a service's data for a task of the caller.
	Data Stream[exchange.DataOrder] = "data"
	// BackupFile writes a file of a backup that the caller restores.
	BackupFile Stream[exchange.BackupFileOrder] = "backup-file"
	// Migrations rehearses migrations, and writes the progress and the result.
	Migrations Stream[json.RawMessage] = "migrations"
	// Check runs the host's part in a rehearsal of the host pool, and returns the reason that it failed.
	Check Call[CheckStep, None] = "check"

	// Key returns a key that seals secrets in the state, for a host that lacks it.
	Key Call[KeyQuery, []byte] = "key"
	// Rehearse places trial orders for certificates.
	Rehearse Call[RehearseOrder, exchange.Rehearsal] = "rehearse"
	// Purge removes responses from nginx's cache, and returns their number.
	Purge Call[exchange.PurgeOrder, int] = "purge"
	// Strikes gives the host's nginx the evidence of the caller's nginx on sick instances.
	Strikes Call[string, None] = "strikes"
	// Limits reports a site's requests to the host that decides its limits.
	Limits Call[LimitsQuery, overload.Limits] = "limits"
	// LongRequests counts the requests for which the host's nginx has waited for about the default
	// drain time, by the address of their instance.
	LongRequests Call[None, map[string]int] = "long-requests"
)

// prefix starts the path of every call.
const prefix = "/rpc/v1/"

// The calls that are plain HTTP.
const (
	pathPing    = prefix + "ping"
	pathSession = prefix + "session"
	// PathFiles is the prefix of the requests for a site's files that only the called host has.
	PathFiles = prefix + "files"
)

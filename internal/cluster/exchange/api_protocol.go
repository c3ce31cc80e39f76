package exchange

import "time"

// This file has the constants that the API's client and server must agree on.

// DefaultAuditEntries is the number of audit entries in a response if the request sets no limit.
const DefaultAuditEntries = 100

// TokenPrefix starts every API token, so that secret scanners can recognize one.
const TokenPrefix = "svd_"

// ProjectsHeader is in every response. Without it, a client of 1.0.0-rc.1 rejects requests for a side project.
const ProjectsHeader = "Supervisord-Projects"

// IncompleteTrailer is set if a log ends because of an error.
const IncompleteTrailer = "Supervisord-Incomplete"

// Media types other than JSON.
const (
	MediaEvents = "text/event-stream"
	MediaText   = "text/plain"
	MediaHTML   = "text/html"
	MediaBinary = "application/octet-stream"
)

const (
	// WaitHeader is "false" if the caller repeats a request that must wait for another operation.
	WaitHeader = "Supervisord-Wait"
	// TurnLimit is how long a request waits for its turn, and TurnInterval is the pause between attempts.
	TurnLimit    = time.Hour
	TurnInterval = time.Second
)

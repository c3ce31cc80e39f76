// Package upkeep tidies this host's Docker: it keeps what sleeping services need, deletes what removed
// projects have left, and reports the settings that Docker does not apply.
package upkeep

// Package lead runs the leader's planning rounds and provides the latest round
// to the API, either directly on the leader or as a copy on a follower.
//
// It leaves all decisions to package plan, and never touches Docker or nginx;
// the agents carry out what is committed.
package lead

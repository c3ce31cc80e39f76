// Package adoption finds the containers that other tools run on this host, so
// that no duplicates are started before an operator decides. It also determines
// which containers could be adopted as they are.
//
// It never changes a container and never reveals the values of environment
// variables.
package adoption

// Package problems determines what is currently wrong with a cluster. The
// status command, the web UI, metrics and health all use the same list, so that
// none reports "healthy" while another shows a problem.
//
// The package collects no data, changes nothing and reads no clock.
package problems

// Package appmetric reads custom application metrics, such as a queue length,
// so that services can be scaled on them. A metric comes from each instance's
// Prometheus endpoint or from a command run in a container.
//
// The package reads only this host's instances and makes no decisions. A value
// that cannot be read is omitted, never treated as zero.
package appmetric

// Package sample measures the CPU, memory and listen queue of given containers,
// the host's resource usage, and the connections to a published address. It
// reads the kernel's cgroup files (v1 and v2) directly, because Docker's
// statistics either take one to two seconds per container or cost a few
// milliseconds of CPU per second. Docker's statistics are the fallback if the
// files cannot be read. It is the only package that imports gopsutil.
//
// The package has no loop and no history, and makes no decisions. Each call
// takes one measurement.
package sample

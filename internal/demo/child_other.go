//go:build !linux

package demo

import "syscall"

// ChildProcess returns the attributes of a process that has its own process group.
func ChildProcess(syscall.Signal) *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

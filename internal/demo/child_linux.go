package demo

import "syscall"

// ChildProcess returns the attributes of a process that has its own process group and
// receives a signal when its parent exits.
func ChildProcess(orphaned syscall.Signal) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: orphaned}
}

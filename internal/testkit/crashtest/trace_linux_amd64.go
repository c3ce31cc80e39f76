package crashtest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const canTrace = true

// hangLimit is how long a child may run.
const hangLimit = time.Minute

// tracer follows the threads of one child.
type tracer struct {
	outcome
	child *os.Process
	dir   string
	fault fault
	// left counts the operations down to the one that gets the fault.
	left int
}

// selectCalls makes the calling process stop for its tracer at the system calls that decode knows.
// Stopping at all calls would be several times slower.
func selectCalls() error {
	calls := []uint32{
		unix.SYS_WRITE, unix.SYS_PWRITE64, unix.SYS_FSYNC, unix.SYS_FDATASYNC, unix.SYS_FTRUNCATE, unix.SYS_FALLOCATE,
		unix.SYS_FCHMOD, unix.SYS_FCHMODAT, unix.SYS_OPENAT, unix.SYS_SYMLINKAT, unix.SYS_LINKAT, unix.SYS_MKDIRAT,
		unix.SYS_UNLINKAT, unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2,
	}
	// The filter loads the call's number, and jumps to its last instruction if the number matches.
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}}
	for n, call := range calls {
		filter = append(filter, unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ, K: call, Jt: uint8(len(calls) - n)})
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_TRACE})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("give up new privileges: %w", err)
	}
	const allThreads = unix.SECCOMP_FILTER_FLAG_TSYNC
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, allThreads, uintptr(unsafe.Pointer(&program))); errno != 0 {
		return fmt.Errorf("install a seccomp filter: %w", errno)
	}
	return nil
}

// trace runs a program with a fault at the nth operation in dir that the fault applies to.
func trace(args, env []string, streams []*os.File, dir string, f fault, n int) (outcome, error) {
	// Only the thread that has started the child may trace it.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	child, err := os.StartProcess(args[0], args, &os.ProcAttr{Env: env, Files: streams, Sys: &syscall.SysProcAttr{Ptrace: true, Setpgid: true}})
	if err != nil {
		return outcome{}, fmt.Errorf("start the child under ptrace: %w", err)
	}
	defer child.Release()
	t := &tracer{child: child, dir: dir, fault: f, left: n}
	// The kill fails only if the child has just exited.
	watchdog := time.AfterFunc(hangLimit, func() { _ = child.Kill() })
	err = t.follow()
	if !watchdog.Stop() {
		err = errors.Join(err, fmt.Errorf("the child hung for %s", hangLimit))
	}
	return t.outcome, err
}

// follow resumes the child's threads until it has exited.
func (t *tracer) follow() (failure error) {
	for started := false; ; started = true {
		var status unix.WaitStatus
		thread, err := unix.Wait4(-t.child.Pid, &status, unix.WALL, nil)
		for errors.Is(err, unix.EINTR) {
			thread, err = unix.Wait4(-t.child.Pid, &status, unix.WALL, nil)
		}
		signal, resume := 0, unix.PtraceCont
		switch {
		case err != nil:
			return errors.Join(fmt.Errorf("wait for the child: %w", err), t.child.Kill())
		case !status.Stopped() && thread == t.child.Pid:
			t.exit = status.ExitStatus()
			return failure
		case !status.Stopped():
			continue
		case !started:
			const options = unix.PTRACE_O_TRACESECCOMP | unix.PTRACE_O_TRACESYSGOOD | unix.PTRACE_O_TRACECLONE | unix.PTRACE_O_EXITKILL
			err = unix.PtraceSetOptions(thread, options)
		case status.TrapCause() == unix.PTRACE_EVENT_SECCOMP:
			var fatal bool
			if fatal, err = t.enter(thread); fatal {
				resume = unix.PtraceSyscall
			}
		case status.StopSignal() == unix.SIGTRAP|0x80:
			// Only a fatal call stops again when it returns.
			if err = t.child.Kill(); err == nil {
				continue
			}
		case status.StopSignal() != unix.SIGTRAP && status.StopSignal() != unix.SIGSTOP:
			// The other two announce a new thread.
			signal = int(status.StopSignal())
		}
		if err == nil {
			err = resume(thread, signal)
		}
		// A stopped thread disappears if the child exits.
		if err != nil && !errors.Is(err, unix.ESRCH) && failure == nil {
			failure = errors.Join(fmt.Errorf("trace the child: %w", err), t.child.Kill())
		}
	}
}

// enter applies the fault to a thread's system call if it is due, and reports whether the child must
// be killed when the call returns.
func (t *tracer) enter(thread int) (fatal bool, err error) {
	var r unix.PtraceRegs
	if err := unix.PtraceGetRegs(thread, &r); err != nil {
		return false, err
	}
	o, ok := t.decode(thread, r)
	first := t.hit == operation{}
	if ok && first {
		t.operations = append(t.operations, o)
	}
	if !ok || !t.fault.applies(o.kind) || (!first && t.fault != diskFull) {
		return false, nil
	}
	if first {
		if t.left--; t.left > 0 {
			return false, nil
		}
		t.hit = o
	}
	errno := unix.EIO
	if t.fault == diskFull {
		errno = unix.ENOSPC
	}
	if first && o.kind == write && (t.fault == torn || t.fault == diskFull) {
		r.Rdx = (r.Rdx + 1) / 2
	} else {
		// The kernel skips a call with an invalid number.
		r.Orig_rax, r.Rax = ^uint64(0), -uint64(errno)
	}
	return t.fault == killed || t.fault == torn, unix.PtraceSetRegs(thread, &r)
}

// decode returns the operation that a system call performs, if it is an ack or changes the directory.
// It covers the calls that package os and the Raft libraries make.
func (t *tracer) decode(thread int, r unix.PtraceRegs) (o operation, ok bool) {
	// An invalid descriptor or address yields a path outside the directory.
	descriptor := func(fd uint64) string {
		path, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", thread, int32(fd)))
		return path
	}
	at := func(fd, address uint64) string {
		var name []byte
		for word := make([]byte, 8); !bytes.Contains(name, []byte{0}); name = append(name, word...) {
			if _, err := unix.PtracePeekData(thread, uintptr(address)+uintptr(len(name)), word); err != nil {
				break
			}
		}
		name, _, _ = bytes.Cut(name, []byte{0})
		if filepath.IsAbs(string(name)) {
			return string(name)
		}
		return filepath.Join(descriptor(fd), string(name))
	}
	switch r.Orig_rax {
	case unix.SYS_WRITE, unix.SYS_PWRITE64:
		if r.Rdi == uint64(unix.Stdout) {
			return operation{kind: ackStep}, true
		}
		o = operation{write, descriptor(r.Rdi)}
	case unix.SYS_FSYNC, unix.SYS_FDATASYNC:
		o = operation{sync, descriptor(r.Rdi)}
	case unix.SYS_FTRUNCATE, unix.SYS_FALLOCATE:
		o = operation{resize, descriptor(r.Rdi)}
	case unix.SYS_FCHMOD:
		o = operation{chmod, descriptor(r.Rdi)}
	case unix.SYS_FCHMODAT:
		o = operation{chmod, at(r.Rdi, r.Rsi)}
	case unix.SYS_OPENAT:
		if r.Rdx&(unix.O_CREAT|unix.O_TRUNC) != 0 {
			o = operation{create, at(r.Rdi, r.Rsi)}
		}
	case unix.SYS_SYMLINKAT:
		o = operation{create, at(r.Rsi, r.Rdx)}
	case unix.SYS_LINKAT:
		o = operation{create, at(r.Rdx, r.R10)}
	case unix.SYS_MKDIRAT:
		o = operation{mkdir, at(r.Rdi, r.Rsi)}
	case unix.SYS_UNLINKAT:
		o = operation{remove, at(r.Rdi, r.Rsi)}
	case unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2:
		o = operation{rename, at(r.Rdx, r.R10)}
	}
	relative, err := filepath.Rel(t.dir, o.path)
	return operation{o.kind, relative}, err == nil && filepath.IsLocal(relative)
}

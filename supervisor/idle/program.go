package idle

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
)

// releaseProgram unmaps the pages of the program's file. Most of them were needed once, to
// start or to deploy; those that are needed again come back from the page cache without a
// read of the disk. The rest no longer counts as the daemon's memory, and is cache that the
// kernel can drop.
func releaseProgram() error {
	program, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return fmt.Errorf("find the program: %w", err)
	}
	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		return fmt.Errorf("find the program's pages: %w", err)
	}
	for _, m := range unchanged(string(smaps), program) {
		if _, _, errno := syscall.Syscall(syscall.SYS_MADVISE, m.from, m.to-m.from, syscall.MADV_DONTNEED); errno != 0 {
			err = errors.Join(err, os.NewSyscallError("madvise", errno))
		}
	}
	return err
}

// mapping is a range of addresses.
type mapping struct{ from, to uintptr }

// unchanged are the read-only mappings of a file that are as the file has them; see
// proc_pid_smaps(5). The loader and debuggers write to some, and that would be lost.
func unchanged(smaps, file string) (all []mapping) {
	var m mapping
	candidate, private := false, false
	for line := range strings.Lines(smaps) {
		words := strings.Fields(line)
		switch {
		case len(words) < 2:
		case !strings.HasSuffix(words[0], ":"):
			_, err := fmt.Sscanf(words[0], "%x-%x", &m.from, &m.to)
			candidate = err == nil && !strings.Contains(words[1], "w") && strings.HasSuffix(line, " "+file+"\n")
			private = false
		case words[0] == "Anonymous:" || words[0] == "Swap:":
			private = private || words[1] != "0"
		case words[0] == "VmFlags:" && candidate && !private:
			all = append(all, m)
		}
	}
	return all
}

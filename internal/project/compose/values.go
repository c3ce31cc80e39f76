package compose

import (
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file validates the strings passed to Docker for a container, such
// as signal and capability names and log and mount options. Docker accepts some
// invalid values when it creates a container and fails only when it starts it.
//
// Each check returns a description of the expected value, or "" if the text is
// valid.

// A Check validates text. It returns a description of the expected value, or ""
// if text is valid.
type valueCheck func(text string) (want string)

func pattern(want, form string) valueCheck {
	is := regexp.MustCompile(`^(?:` + form + `)$`)
	return func(text string) string {
		if is.MatchString(text) {
			return ""
		}
		return want
	}
}

// checkSignal returns a Check for a stop signal.
func checkSignal() valueCheck {
	return pattern("a signal such as SIGTERM",
		`(?i:(SIG)?(HUP|INT|QUIT|ILL|TRAP|ABRT|IOT|BUS|FPE|KILL|USR1|SEGV|USR2|PIPE|ALRM|TERM|STKFLT|CHLD|CLD|CONT|STOP|TSTP|TTIN|TTOU|URG|XCPU|XFSZ|VTALRM|PROF|WINCH|IO|POLL|PWR|SYS`+
			`|RTMIN(\+([0-9]|1[0-5]))?|RTMAX(-([0-9]|1[0-4]))?))|[1-9]|[1-5][0-9]|6[0-4]`)
}

// checkCapability returns a Check for a kernel capability or ALL.
func checkCapability() valueCheck {
	return pattern("a capability such as NET_ADMIN, or ALL",
		`(?i:ALL|(CAP_)?(AUDIT_CONTROL|AUDIT_READ|AUDIT_WRITE|BLOCK_SUSPEND|BPF|CHECKPOINT_RESTORE|CHOWN|DAC_OVERRIDE|DAC_READ_SEARCH|FOWNER|FSETID|IPC_LOCK|IPC_OWNER|KILL|LEASE|LINUX_IMMUTABLE`+
			`|MAC_ADMIN|MAC_OVERRIDE|MKNOD|NET_ADMIN|NET_BIND_SERVICE|NET_BROADCAST|NET_RAW|PERFMON|SETFCAP|SETGID|SETPCAP|SETUID|SYSLOG|SYS_ADMIN|SYS_BOOT|SYS_CHROOT|SYS_MODULE|SYS_NICE`+
			`|SYS_PACCT|SYS_PTRACE|SYS_RAWIO|SYS_RESOURCE|SYS_TIME|SYS_TTY_CONFIG|WAKE_ALARM))`)
}

// checkSecurityOption returns a Check for a security option of the Docker engine or
// the Docker CLI.
func checkSecurityOption() valueCheck {
	return pattern("no-new-privileges, or apparmor, label, seccomp or systempaths with a value",
		`no-new-privileges([:=](true|false))?|(apparmor|label|seccomp)[:=].+|writable-cgroups(=(true|false))?|systempaths=unconfined`)
}

// checkUlimit returns a Check for the name of a ulimit.
func checkUlimit() valueCheck {
	return pattern("core, cpu, data, fsize, locks, memlock, msgqueue, nice, nofile, nproc, rss, rtprio, rttime, sigpending or stack",
		`(?i:core|cpu|data|fsize|locks|memlock|msgqueue|nice|nofile|nproc|rss|rtprio|rttime|sigpending|stack|as)`)
}

// checkOwnSysctl reports whether a sysctl is namespaced per container. Network and
// IPC sysctls are not if the container shares that namespace with the host.
func checkOwnSysctl(name string, hostNetwork, hostIPC bool) bool {
	if strings.HasPrefix(name, "net.") {
		return !hostNetwork
	}
	ipc := []string{
		"kernel.msgmax", "kernel.msgmnb", "kernel.msgmni", "kernel.sem", "kernel.shmall", "kernel.shmmax", "kernel.shmmni", "kernel.shm_rmid_forced",
	}
	return !hostIPC && (strings.HasPrefix(name, "fs.mqueue.") || slices.Contains(ipc, name))
}

// checkDeviceRule returns a Check for a device cgroup rule.
func checkDeviceRule() valueCheck {
	return pattern(`a rule such as "c 1:3 rwm"`, `[acb] ([0-9]+|\*):([0-9]+|\*) [rwm]{1,3}`)
}

// checkDevice returns a Check for a host device path or a vendor-defined device
// name.
func checkDevice() valueCheck {
	return pattern("a device such as /dev/net/tun", `/.*|[a-zA-Z0-9][a-zA-Z0-9._-]*/[a-zA-Z0-9_-]+=.+`)
}

// checkCPUSet checks a list of cores and ascending ranges of cores.
func checkCPUSet(text string) string {
	const want = "cores such as 0-3,5"
	for part := range strings.SplitSeq(text, ",") {
		first, last, isRange := strings.Cut(part, "-")
		from, err := strconv.ParseUint(first, 10, 16)
		if err != nil {
			return want
		}
		if to, err := strconv.ParseUint(last, 10, 16); isRange && (err != nil || to < from) {
			return want
		}
	}
	return ""
}

// checkHostname returns a Check for a host name within the kernel's length limit.
func checkHostname() valueCheck {
	return pattern("at most 64 characters without spaces", `[^\s/]{1,64}`)
}

// checkUser checks a user name or ID with an optional group.
func checkUser(text string) string {
	for part := range strings.SplitSeq(text, ":") {
		if n, err := strconv.ParseUint(part, 10, 64); err == nil && n > 1<<31-1 {
			return "a number up to 2147483647"
		}
	}
	if strings.Count(text, ":") > 1 || strings.ContainsAny(text, " \t") {
		return "a user, or USER:GROUP"
	}
	return ""
}

// checkPlatform returns a Check for an operating system and architecture.
func checkPlatform() valueCheck {
	return pattern("a platform such as linux/amd64", `linux|(linux/)?(386|amd64|arm|arm64|loong64|mips64|mips64le|ppc64le|riscv64|s390x|aarch64|armel|armhf|i386|x86_64)(/[a-z0-9.]+)?`)
}

// checkIPv4 checks an IPv4 address.
func checkIPv4(text string) string {
	if a, err := netip.ParseAddr(text); err != nil || !a.Is4() {
		return "an IPv4 address"
	}
	return ""
}

// checkIPv6 checks an IPv6 address.
func checkIPv6(text string) string {
	if a, err := netip.ParseAddr(text); err != nil || !a.Is6() {
		return "an IPv6 address"
	}
	return ""
}

// checkIP checks an IPv4 or IPv6 address.
func checkIP(text string) string {
	if _, err := netip.ParseAddr(text); err != nil {
		return "an IP address"
	}
	return ""
}

// checkHostAddress checks the address of an entry in a container's hosts file.
func checkHostAddress(text string) string {
	if text == "host-gateway" || checkIP(strings.Trim(text, "[]")) == "" {
		return ""
	}
	return "an IP address, or host-gateway"
}

// checkSubnet checks a subnet in CIDR notation.
func checkSubnet(text string) string {
	if _, err := netip.ParsePrefix(text); err != nil {
		return "a range of addresses such as 10.1.0.0/16"
	}
	return ""
}

// checkTmpfs returns a Check for tmpfs mount options.
func checkTmpfs() valueCheck {
	const one = `size=[0-9]+[kKmMgG%]?|mode=[0-7]{1,4}|(uid|gid)=[0-9]+|(nr_inodes|nr_blocks)=[0-9]+[kKmMgG]?|mpol=.+` +
		`|rw|ro|(no)?(exec|suid|dev|atime|diratime|relatime|strictatime|mand)|sync|async|dirsync|defaults|remount|` +
		`r?(bind|private|shared|slave|unbindable)`
	return pattern("options such as size=64m,mode=1777", `(?:(?:`+one+`),)*(?:`+one+`)`)
}

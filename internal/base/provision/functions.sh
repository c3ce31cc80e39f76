set -eu
# An IPv6 address in brackets is not a file name pattern.
set -f
# On Ubuntu, needrestart may prompt, or restart the service that runs this script.
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1

log() { printf 'supervisord: %s\n' "$1" >&2; }
has() { command -v "$1" >/dev/null; }

# The wall clock may jump during the first boot.
now() { cut -d. -f1 /proc/uptime; }

# retry COMMAND... repeats a command until it succeeds or the deadline has passed.
retry() {
	until "$@" >"$work/output" 2>&1; do
		cat "$work/output" >&2
		[ "$(now)" -lt "$deadline" ] || return 1
		sleep 1
	done
	cat "$work/output" >&2
}

# architecture prints the machine's architecture as Go and Debian name it.
architecture() {
	case $(uname -m) in
	x86_64) echo amd64 ;;
	aarch64) echo arm64 ;;
	armv*) echo arm ;;
	i?86) echo 386 ;;
	*) uname -m ;;
	esac
}

missing_packages() {
	# Docker starts no container without apparmor_parser if the kernel has AppArmor.
	has dockerd || printf ' docker.io apparmor ca-certificates'
	# Before version 1.22, nginx-light lacks modules that the sites need.
	has nginx || printf ' nginx'
}

configure_apt() { printf 'DPkg::Lock::Timeout "60";\nAcquire::Retries "3";\n' >"$work/apt.conf"; }

install_packages() {
	# One unreachable repository must not prevent installing from the others.
	apt-get -c "$work/apt.conf" --quiet update || log "cannot update all package lists"
	# Since Debian 13, the docker command has its own package. apt-cache also succeeds, without
	# output, for a name that other packages only mention.
	cli=
	if ! has dockerd && ! has docker && [ -n "$(apt-cache show docker-cli 2>/dev/null)" ]; then cli=docker-cli; fi
	apt-get -c "$work/apt.conf" --quiet --yes --no-remove --no-install-recommends install $packages $cli
}

start_docker() {
	curl --disable --silent --fail --max-time 20 --noproxy '*' --unix-socket /var/run/docker.sock \
		--output "$work/docker" http://docker/info && return 0
	systemctl start docker.service && return 0
	journalctl --unit docker.service --identifier dockerd --lines 3 --output cat --no-pager
	return 1
}

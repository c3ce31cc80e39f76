# The variables above describe the machine and its cluster. Secrets are passed only to
# shell builtins, so they appear in no argument list.
set -eu
# An IPv6 address in brackets is not a file name pattern.
set -f
# On Ubuntu, needrestart may prompt, or restart the service that runs this script.
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1

# Hardened images mount /tmp with noexec.
work=$(mktemp -d /var/lib/supervisord-boot.XXXXXX)
trap 'rm -rf "$work"' EXIT
printf 'Authorization: Bearer %s\n' "$credential" >"$work/header"
printf '%s' "$ca" >"$work/ca.pem"
printf 'DPkg::Lock::Timeout "60";\nAcquire::Retries "3";\n' >"$work/apt.conf"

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

# on_any_peer COMMAND runs a command with $peer set to each permanent host until it succeeds.
on_any_peer() {
	for peer in $peers; do
		if "$1"; then return 0; fi
	done
	return 1
}

# request PATH OPTION... calls $peer.
request() {
	url=https://$server_name$1
	shift
	curl --disable --silent --show-error --fail --http1.1 --cacert "$work/ca.pem" --noproxy '*' \
		--connect-to "::$peer" --connect-timeout 3 --speed-time 10 --max-time 60 \
		--header "@$work/header" "$@" "$url"
}

report() { request "$failure_path" --data-binary "@$work/reason"; }

# fail REASON reports to the cluster, because this machine's log is deleted with the machine.
fail() {
	log "$1"
	printf '%s' "$1" >"$work/reason"
	deadline=$(($(now) + 60))
	retry on_any_peer report || log "cannot report the failure to the cluster"
	exit 1
}

# step DESCRIPTION COMMAND...
step() {
	description=$1
	shift
	log "$description"
	retry "$@" || fail "cannot $description: $(tail -n 3 "$work/output" | tail -c 400)"
}

install_packages() {
	# One unreachable repository must not prevent installing from the others.
	apt-get -c "$work/apt.conf" --quiet update || log "cannot update all package lists"
	# Since Debian 13, the docker command has its own package. apt-cache also succeeds, without
	# output, for a name that other packages only mention.
	cli=
	if ! has dockerd && ! has docker && [ -n "$(apt-cache show docker-cli 2>/dev/null)" ]; then cli=docker-cli; fi
	apt-get -c "$work/apt.conf" --quiet --yes --no-remove --no-install-recommends install $packages $cli
}

download() {
	if ! request "$binary_path" --max-filesize "$size" --output "$work/supervisord"; then
		echo "$peer is unreachable or runs another build"
		return 1
	fi
	if [ "$(sha256sum <"$work/supervisord")" != "$checksum  -" ]; then
		echo "the binary from $peer has the wrong checksum"
		return 1
	fi
	chmod 755 "$work/supervisord"
}

# A host without Docker would join, take no instance, and be billed until it is replaced.
start_docker() {
	curl --disable --silent --fail --max-time 20 --noproxy '*' --unix-socket /var/run/docker.sock \
		--output "$work/docker" http://docker/info && return 0
	systemctl start docker.service && return 0
	journalctl --unit docker.service --identifier dockerd --lines 3 --output cat --no-pager
	return 1
}

# The install command also adds nginx's Lua module, if the distribution has it.
install_daemon() { APT_CONFIG=$work/apt.conf "$work/supervisord" install; }

# The host advertises the address from which it reaches the peer.
join_cluster() {
	printf '%s' "$token" | "$work/supervisord" join "$peer" --token - --host "$name" --advertise ":$port" --no-start
}

deadline=$(($(now) + retry_seconds))

found=$(uname -m)
case $found in
x86_64) found=amd64 ;;
aarch64) found=arm64 ;;
armv*) found=arm ;;
i?86) found=386 ;;
esac

if [ -e /var/lib/supervisord/membership.json ] || [ -n "$(ls -A /var/lib/supervisord/log 2>/dev/null)" ]; then
	# The snapshot's daemon would act as the host that it was taken from.
	systemctl stop supervisord.service || log "cannot stop the daemon"
	fail "the image has a host's state in /var/lib/supervisord; use an image on which supervisord has never run"
fi

packages=
has curl || packages="$packages curl"
if [ "$found" = "$architecture" ]; then
	# Docker starts no container without apparmor_parser if the kernel has AppArmor.
	has dockerd || packages="$packages docker.io apparmor ca-certificates"
	has nginx || packages="$packages nginx-light"
fi
if [ -n "$packages" ]; then
	has apt-get || fail "cannot install$packages without apt-get; use a Debian or Ubuntu image"
	step "install$packages" install_packages
fi
[ "$found" = "$architecture" ] ||
	fail "the machine is $found, but the leader's binary is for $architecture; choose an $architecture server type"

step "start Docker" start_docker
step "download supervisord" on_any_peer download
printf '\n%s' "$settings" >>/etc/default/supervisord || fail "cannot write the daemon's settings"
step "install supervisord" install_daemon
step "join the cluster" on_any_peer join_cluster
step "start the daemon" systemctl restart supervisord.service

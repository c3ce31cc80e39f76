# The variables above describe the machine and its cluster. Secrets are passed only to
# shell builtins, so they appear in no argument list.

# Hardened images mount /tmp with noexec.
work=$(mktemp -d /var/lib/supervisord-boot.XXXXXX)
trap 'rm -rf "$work"' EXIT
printf 'Authorization: Bearer %s\n' "$credential" >"$work/header"
printf '%s' "$ca" >"$work/ca.pem"
configure_apt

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

# The install command also adds nginx's Lua module, if the distribution has it.
install_daemon() { APT_CONFIG=$work/apt.conf "$work/supervisord" install; }

# The host advertises the address from which it reaches the peer.
join_cluster() {
	printf '%s' "$token" | "$work/supervisord" join "$peer" --token - --host "$name" --advertise ":$port" --no-start
}

deadline=$(($(now) + retry_seconds))

found=$(architecture)

if [ -e /var/lib/supervisord/membership.json ] || [ -n "$(ls -A /var/lib/supervisord/log 2>/dev/null)" ]; then
	# The snapshot's daemon would act as the host that it was taken from.
	systemctl stop supervisord.service || log "cannot stop the daemon"
	fail "the image has a host's state in /var/lib/supervisord; use an image on which supervisord has never run"
fi

packages=
has curl || packages="$packages curl"
if [ "$found" = "$architecture" ]; then
	packages=$packages$(missing_packages)
fi
if [ -n "$packages" ]; then
	has apt-get || fail "cannot install$packages without apt-get; use a Debian or Ubuntu image"
	step "install$packages" install_packages
fi
[ "$found" = "$architecture" ] ||
	fail "the machine is $found, but the leader's binary is for $architecture; choose an $architecture server type"

# A host without Docker would join, take no instance, and be billed until it is replaced.
step "start Docker" start_docker
step "download supervisord" on_any_peer download
printf '\n%s' "$settings" >>/etc/default/supervisord || fail "cannot write the daemon's settings"
step "install supervisord" install_daemon
step "join the cluster" on_any_peer join_cluster
step "start the daemon" systemctl restart supervisord.service

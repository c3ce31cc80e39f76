#!/bin/sh
# Installs supervisord @VERSION@ on this host, along with Docker and nginx if they are missing:
#
#	sh install.sh
#	sh install.sh join 10.0.0.11:7946 --token SVD1…
#
# The second form also joins the host to a cluster; "supervisord token create" prints
# the arguments. The package comes from $SUPERVISORD_FROM, a URL or a directory, and
# is installed only if it matches the checksum below.
set -eu

from=${SUPERVISORD_FROM:-https://github.com/supervisord/supervisord/releases/download/@VERSION@}
sums='@SUMS@'

fail() {
	echo "install.sh: $*" >&2
	exit 1
}

# get ADDRESS FILE
get() {
	case $1 in
	http://* | https://*)
		if command -v curl >/dev/null; then
			curl -fsSL --retry 3 -o "$2" "$1"
		elif command -v wget >/dev/null; then
			wget -q -O "$2" "$1"
		else
			fail "curl or wget is required"
		fi
		;;
	*) cp "$1" "$2" ;;
	esac || fail "cannot get $1"
}

# Everything is in a function so that a truncated download does nothing.
main() {
	[ "$(id -u)" = 0 ] || fail "run it as root"
	[ -d /run/systemd/system ] || fail "this host does not run systemd"
	case ${1:-} in
	"" | join) ;;
	*) fail "unknown argument $1: expected no arguments, or the join arguments printed by \"supervisord token create\"" ;;
	esac
	case $(uname -m) in
	x86_64) arch=amd64 ;;
	aarch64) arch=arm64 ;;
	*) fail "there is no package for $(uname -m)" ;;
	esac

	dir=$(mktemp -d)
	trap 'rm -rf "$dir"' EXIT
	if command -v apt-get >/dev/null; then kind=$arch.deb; else kind=$arch.tar.gz; fi
	line=$(echo "$sums" | grep "$kind\$") || fail "this release has no file for $kind"
	file=$dir/${line##* }
	get "$from/${line##* }" "$file"
	(cd "$dir" && echo "$line" | sha256sum -c - >/dev/null 2>&1) || fail "$from/${line##* } does not match the checksum of this release; nothing was installed"

	if [ "$kind" = "$arch.deb" ]; then
		chmod 755 "$dir" # apt reads it as a user of its own.
		apt-get update -q || echo "install.sh: cannot update the package lists; continuing with the cached lists" >&2
		DEBIAN_FRONTEND=noninteractive apt-get install -q -y "$file"
		supervisord=supervisord
	else
		for needs in docker nginx; do
			command -v $needs >/dev/null || fail "install $needs first"
		done
		tar -C "$dir" -xzf "$file"
		supervisord=$(echo "$dir"/supervisord-*/supervisord)
	fi

	"$supervisord" install
	if [ "${1:-}" = join ]; then
		"$supervisord" "$@"
		return
	fi
	echo
	echo "supervisord @VERSION@ is installed. Start it:"
	echo "  systemctl start supervisord"
	echo "Then run your application, here or from your computer with --url ssh://root@$(uname -n):"
	echo "  supervisord new --image IMAGE --port PORT --host NAME"
	echo "  supervisord up"
}

main "$@"

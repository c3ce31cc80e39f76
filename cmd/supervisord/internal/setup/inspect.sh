# These functions read a host and change nothing.
export PATH="$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/sbin:/snap/bin" LC_ALL=C
umask 022
cd /

settings=/etc/default/supervisord
# Hardened images mount /tmp with noexec.
work=/var/lib/supervisord-setup
tunnel=/etc/wireguard/supervisord

setting() {
	[ ! -e $settings ] || sed -n "s/^ *SUPERVISORD_$1=//p" $settings | tail -n 1 | tr -d "\"'\r"
}

# Commands must find the daemon and its files, and never another cluster.
unset SUPERVISORD_URL SUPERVISORD_CONTEXT SUPERVISORD_PROJECT SUPERVISORD_TOKEN
for name in STATE_DIR HOST CONFIG; do
	value=$(setting $name)
	[ -z "$value" ] || export "SUPERVISORD_$name=$value"
done
state=${SUPERVISORD_STATE_DIR:-/var/lib/supervisord}
run_dir=$(setting RUN_DIR)
export SUPERVISORD_SOCKET="${run_dir:-/run/supervisord}/supervisord.sock"

program=/usr/local/bin/supervisord
if [ -e /lib/systemd/system/supervisord.service ] && [ ! -e /etc/systemd/system/supervisord.service ]; then
	program=/usr/bin/supervisord
fi

# lock waits for a step that an interrupted run has left running.
lock() {
	exec 9>/run/supervisord-setup.lock
	flock 9
}

# record FIELD prints one field of the membership record, which may also hold the CA's key.
record() {
	[ ! -e "$state/membership.json" ] || sed -n "s/.*\"$1\": *\"\([^\"]*\)\".*/\1/p" "$state/membership.json"
}

report_status() { $program status --json ${side_project:+--project "$side_project"}; }
report_databases() { $program databases --json ${side_project:+--project "$side_project"}; }
report_projects() { $program projects --json; }

inspect() {
	lock
	(. /etc/os-release && echo "system $PRETTY_NAME")
	if has apt-get && has ip && [ -d /run/systemd/system ]; then echo supported; else return 0; fi
	echo "architecture $(architecture)"
	echo "free $(df -Pk /var/lib | awk 'NR == 2 {print $4}')"
	echo "packages $(has curl || echo curl)$(missing_packages)"
	if [ -e /snap/bin/docker ]; then echo snap; fi
	inspect_network
	inspect_modules
	inspect_nginx
	inspect_daemon
	inspect_access
	echo "time $(date +%s)"
}

inspect_network() {
	# These addresses are reserved for documentation, and no packet is sent.
	{ ip -o route get 192.0.2.1 || ip -o route get 2001:db8::1; } 2>/dev/null | sed -n 's/.* src \([^ ]*\).*/outbound \1/p'
	ip -o address show up scope global | while read -r _ link _ address _; do
		kind=ethernet
		[ "$(cat "/sys/class/net/$link/type")" = 1 ] || kind=tunnel
		[ ! -e "/sys/class/net/$link/bridge" ] || kind=bridge
		echo "address $link $kind $address"
	done
	for port in 80 443 7946; do
		ss -Hltnp "sport = :$port" | sed -n "s/.*users:((\"\([^\"]*\)\".*/listener $port \1/p"
	done
	if has ufw && ufw status | grep -q 'Status: active'; then
		echo "firewall ufw"
	elif has firewall-cmd && firewall-cmd --state >/dev/null 2>&1; then
		echo "firewall firewalld"
	fi
	[ ! -e $tunnel.conf ] || awk '
		$1 == "Address" { print "tunnel", $3 }
		$1 == "PublicKey" { key = $3 }
		$1 == "Endpoint" { endpoint = $3 }
		$1 == "AllowedIPs" { print "peer", key, endpoint, $3 }' $tunnel.conf
}

has_lua() { [ -e /usr/lib/nginx/modules/ngx_http_lua_module.so ] || nginx -V 2>&1 | grep -q lua; }

report_site() {
	! has nginx || has_lua || echo no-lua
	if ss -Hltnp 'sport = :80' | grep -q '"nginx"'; then echo http; fi
}

inspect_modules() {
	has nginx || return 0
	if nginx -V 2>&1 | grep -q without-http_limit_req_module; then echo light-nginx; fi
	if ! has_lua && apt-get --simulate --no-remove install libnginx-mod-http-lua >/dev/null 2>&1; then echo lua-available; fi
}

inspect_nginx() {
	has nginx || return 0
	main=/etc/nginx/nginx.conf
	valid=true
	if ! configuration=$(nginx -T 2>/dev/null); then
		valid=false
		configuration=$(cat $main 2>/dev/null || true)
	fi
	if printf '%s\n' "$configuration" | grep -q '^[^#]*include.*supervisord\.d'; then
		is_generated || echo own-nginx
	elif $valid; then
		printf '%s\n' "$configuration" | list_sites
	else
		echo "site $main"
	fi
}

# is_generated reports whether install wrote nginx's main file, and the user has added no site or file to it.
is_generated() {
	# Early versions wrote no drop-in.
	[ -e /etc/systemd/system/nginx.service.d/supervisord.conf ] || [ -e $main.before-supervisord ] || return 1
	grep -qs lbconfig.Base $main &&
		! sed 's/#.*//' $main | grep -E '(^|[[:space:];{}])(include|server|load_module)([[:space:]{]|$)' |
		grep -Eqv 'supervisord\.d/|/mime\.types|/modules(-enabled)?/\*\.conf'
}

# list_sites reads the output of nginx -T.
list_sites() {
	awk '
		/^# configuration file / { file = substr($0, 22, length($0) - 22) }
		/^([^#]*[ \t;{}])?server[ \t\r]*([{#]|$)/ && !seen[file]++ { print file }' | while read -r file; do
		is_welcome_page "$file" || echo "site $file"
	done
}

is_welcome_page() {
	[ "$(readlink -f "$1")" = /etc/nginx/sites-available/default ] &&
		! dpkg --verify nginx-common | grep -q sites-available/default &&
		! ls -A /var/www/html | grep -qvx index.nginx-debian.html
}

inspect_daemon() {
	name=$(record host)
	echo "name ${name:-${SUPERVISORD_HOST:-$(uname -n)}}"
	echo "cluster $(record cluster)"
	echo "advertise $(record advertise)"
	if [ -e "$state/compose.json" ]; then echo project; fi
	if [ -e $work/installing ]; then echo unfinished; fi
	if [ -e $work/baseline.json ]; then printf 'baseline %s\n' "$(tr -d '\n' <$work/baseline.json)"; fi
	if [ -d "$state" ]; then echo "state $(du -sk "$state/" 2>/dev/null | cut -f1)"; fi
	[ ! -e $settings ] || sed -En 's/^SUPERVISORD_(WAN|HOST_GRACE|PROJECT_SUBNETS|NGINX_RELOAD)=/setting &/p' $settings
	# Users of the Python process manager often write a unit with this name.
	unit=/etc/systemd/system/supervisord.service
	if [ -s $unit ] && ! grep -q '^ExecStart=.*supervisord.* run' $unit; then echo "foreign $unit"; fi
	[ -x $program ] || return 0
	if [ $program = /usr/bin/supervisord ]; then echo packaged; fi
	if ! version=$($program version --json 2>/dev/null); then
		echo "foreign $program"
		return 0
	fi
	printf '%s\n' "$version" | sed -n 's/.*"version": *"\([^"]*\)".*/version \1/p'
	if systemctl is-active --quiet supervisord.service; then echo active; fi
	if status=$(report_status 2>/dev/null); then printf 'status %s\n' "$(printf '%s' "$status" | tr -d '\n')"; fi
}

inspect_access() {
	[ "${SUDO_USER:-root}" != root ] || return 0
	group=$(setting SOCKET_GROUP)
	id -nG "$SUDO_USER" | tr ' ' '\n' | grep -qxF "$group" || echo "outsider $SUDO_USER"
	if [ "$(stat -c %g "$SUPERVISORD_SOCKET" 2>/dev/null)" = 0 ]; then echo root-socket; fi
}

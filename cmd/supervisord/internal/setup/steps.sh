# These functions change a host. Each can be repeated.

# change FUNCTION runs a step. Its messages go to a file, so that a closed connection does not
# stop it halfway. A step writes its result to descriptor 3.
change() {
	trap '' HUP
	lock
	mkdir -p $work
	configure_apt
	# Unattended upgrades can hold the lock of dpkg for minutes after the first boot.
	deadline=$(($(now) + 300))
	set +e
	(set -e && "$1") 3>&1 </dev/null >$work/log 2>&1 9>&-
	code=$?
	[ $code = 0 ] || tail -n 6 $work/log >&2
	[ $code = 0 ]
}

# A power loss can leave packages unpacked.
resume_packages() {
	[ -z "$(dpkg --audit)$(ls /var/lib/dpkg/updates)" ] || dpkg --force-confold --configure --pending ||
		apt-get -c $work/apt.conf --quiet --yes --no-remove --no-install-recommends --fix-broken install
}

prepare() {
	retry resume_packages
	packages="$(has curl || echo curl)$(missing_packages)"
	[ -z "$packages" ] || retry install_packages
	start_docker
	printf '%s\n' "$shared_settings" | while IFS== read -r name value; do
		[ -z "$name" ] || grep -qs "^$name=" $settings || printf '\n%s=%s\n' "$name" "$value" >>$settings
	done
}

# receive does not take the lock, because it can wait for a dead client for a long time.
receive() {
	rm -rf $work/new
	mkdir -p $work/new
	gunzip >$work/new/file
	if [ "$(sha256sum <$work/new/file)" != "$checksum  -" ]; then
		echo "the file was damaged in transit" >&2
		return 1
	fi
	if [ $program = /usr/bin/supervisord ]; then
		dpkg-deb --fsys-tarfile $work/new/file | tar -xO ./usr/bin/supervisord >$work/new/supervisord
	else
		mv $work/new/file $work/new/supervisord
	fi
	chmod 755 $work/new/supervisord
	$work/new/supervisord version --json
}

# A file that the old version rejects too, such as an unfinished edit, is no reason to stop.
validate() {
	file=${SUPERVISORD_CONFIG:-/etc/supervisord/docker-compose.prod.yml}
	! $program validate "$file" >/dev/null 2>&1 || $work/new/supervisord validate "$file"
}

grant_access() {
	group=$(setting SOCKET_GROUP)
	if [ -z "$group" ]; then
		group=supervisord
		groupadd --force --system $group
		printf '\nSUPERVISORD_SOCKET_GROUP=%s\n' $group >>$settings
	fi
	usermod --append --groups "$group" "$SUDO_USER"
}

open_ufw() {
	for port in $ports; do
		# An existing rule may admit only a CDN.
		ufw status verbose | grep -Eq "^([0-9,]*,)?${port%/*}(,[0-9,]*)?(/${port#*/})? .*(ALLOW|LIMIT) IN" ||
			ufw allow "$port" comment supervisord
	done
	for source in $sources; do ufw allow proto tcp from "$source" comment supervisord; done
}

# close_ufw deletes the rules of open_ufw whose source is not among the members, because providers reuse addresses.
close_ufw() {
	ufw show added | sed -n "s/^ufw allow .*from \([^ ]*\) .*comment 'supervisord'\$/\1/p" | while read -r source; do
		case " $members " in *" $source "*) ;; *) ufw delete allow proto tcp from "$source" ;; esac
	done
}

# zone_toward ADDRESS prints the firewalld zone of the interface that leads to an address.
zone_toward() {
	link=$(ip -o route get "$1" 2>/dev/null | sed -n 's/.* dev \([^ ]*\).*/\1/p')
	zone=$(firewall-cmd --get-zone-of-interface="$link" 2>/dev/null) || zone=$(firewall-cmd --get-default-zone)
	echo "$zone"
}

# The rules of firewalld have no comment that tells ours from the user's, so this file lists their zones and sources.
firewalld_rules=/etc/firewalld/supervisord.rules

rich_rule() {
	case $1 in *:*) family=ipv6 ;; *) family=ipv4 ;; esac
	echo "rule family=$family source address=$1 protocol value=tcp accept"
}

open_firewalld() {
	for scope in --permanent ''; do
		for port in $ports; do firewall-cmd $scope --zone="$(zone_toward 192.0.2.1)" --add-port="$port"; done
	done
	for source in $sources; do
		# A tunnel that does not exist yet will be in the default zone.
		for zone in $({ zone_toward "$source" && firewall-cmd --get-default-zone; } | sort -u); do
			grep -qsxF "$zone $source" $firewalld_rules || echo "$zone $source" >>$firewalld_rules
			for scope in --permanent ''; do firewall-cmd $scope --zone="$zone" --add-rich-rule="$(rich_rule "$source")"; done
		done
	done
}

# close_firewalld is like close_ufw. firewall-cmd only warns about a rule that is already gone.
close_firewalld() {
	[ -e $firewalld_rules ] || return 0
	zones=$(firewall-cmd --get-zones)
	: >$firewalld_rules.new
	while read -r zone source; do
		case " $zones " in *" $zone "*) ;; *) continue ;; esac
		case " $members " in
		*" $source "*) echo "$zone $source" >>$firewalld_rules.new ;;
		*) for scope in --permanent ''; do firewall-cmd $scope --zone="$zone" --remove-rich-rule="$(rich_rule "$source")"; done ;;
		esac
	done <$firewalld_rules
	mv $firewalld_rules.new $firewalld_rules
}

create_tunnel_key() {
	packages=
	has wg-quick || packages=wireguard-tools
	[ -e /sys/module/wireguard ] || modprobe wireguard || has wireguard-go || has wireguard || packages="$packages wireguard-go"
	if [ -n "$packages" ]; then
		retry resume_packages
		retry install_packages
	fi
	umask 077
	[ -s $tunnel.key ] || wg genkey >$tunnel.key
	sync $tunnel.key
	wg pubkey <$tunnel.key >&3
}

# tunnel_mtu prints the MTU in the tunnel's file, or else one that fits the Internet. wg-quick would derive it
# from the uplink, whose jumbo frames do not leave the provider's network.
tunnel_mtu() {
	if [ -e $tunnel.conf ] && sed -n 's/^ *MTU *= *\([0-9]*\).*/\1/p' $tunnel.conf | tail -n 1 | grep .; then return 0; fi
	link=$(ip -o route get 192.0.2.1 2>/dev/null | sed -n 's/.* dev \([^ ]*\).*/\1/p')
	uplink=$(cat "/sys/class/net/$link/mtu" 2>/dev/null || echo 1500)
	echo $((uplink < 1500 ? uplink - 80 : 1420))
}

start_tunnel() {
	unit=wg-quick@supervisord.service
	mkdir -p /etc/systemd/system/$unit.d
	{
		printf '# Docker and the daemon listen on the address of the tunnel.\n[Unit]\nBefore=docker.service supervisord.service\n'
		# Some packages of wireguard-go use this name.
		! has wireguard || printf '[Service]\nEnvironment=WG_QUICK_USERSPACE_IMPLEMENTATION=wireguard\n'
	} >/etc/systemd/system/$unit.d/supervisord.conf
	systemctl daemon-reload
	umask 077
	printf '# Generated by supervisord setup, which keeps only your MTU.\n[Interface]\nPrivateKey = %s\nMTU = %s\n%s' \
		"$(cat $tunnel.key)" "$(tunnel_mtu)" "$configuration" >$tunnel.new
	sync $tunnel.new
	mv $tunnel.new $tunnel.conf
	systemctl enable $unit
	systemctl reload-or-restart $unit || journal $unit
}

# report_handshakes prints each peer's key and the time of its last handshake, or 0.
report_handshakes() { wg show supervisord latest-handshakes; }

# journal UNIT explains a failure.
journal() {
	journalctl --unit "$1" --lines 30 --output cat --no-pager | grep -v '^\(Start\|Stopp\|Failed to start\)\|\.service: ' | tail -n 3
	return 1
}

save_baseline() {
	printf '%s\n' "$baseline" >$work/baseline.new
	sync $work/baseline.new
	mv $work/baseline.new $work/baseline.json
	sync $work
}

remove_baseline() { rm -f $work/baseline.json; }

install_daemon() {
	: >$work/installing
	sync $work
	if [ -n "$copy_state" ]; then
		trap 'systemctl start supervisord.service' EXIT
		systemctl stop supervisord.service
		rm -rf /var/lib/supervisord.before-upgrade $work/state
		cp -a "$state/" $work/state
		mv $work/state /var/lib/supervisord.before-upgrade
	fi
	installer=$work/new/supervisord
	if [ $program = /usr/bin/supervisord ]; then
		retry env SUPERVISORD_PACKAGE_RESTART=no dpkg --install $work/new/file
		installer=$program
	fi
	APT_CONFIG=$work/apt.conf $installer install $flags || journal supervisord.service
	rm $work/installing
}

advertise() { $program init --advertise "$address" --token-ttl 1m >/dev/null; }

create_token() { $program token create --ttl 10m --json; }

join_cluster() {
	if [ -n "$(ls -A "$state/log" 2>/dev/null)" ]; then
		# join sets the state aside only if the daemon confirms that it is unused.
		systemctl start supervisord.service
	elif [ ! -e "$state/membership.json" ]; then
		# The cluster may have admitted this ID with the token of an interrupted run.
		rm -f "$state/server-id"
	fi
	printf '%s' "$token" | $program join "$peer" --token - --advertise "$address"
}

test_ports() {
	for peer in $peers; do
		if ! timeout 10 bash -c ': <>"/dev/tcp/$0/$1"' "${peer%/*}" "${peer#*/}" 2>/dev/null; then
			echo "no connection to TCP port ${peer#*/} of ${peer%/*}" >&2
			return 1
		fi
	done
}

clean_up() { rm -rf $work; }

# The outcome of every key of the Compose specification, as KEY: [VALUE, OUTCOME, TEXT].
#
# Each case sets one key in a file that has the service web and the group's "with". TEXT
# must appear with the key, and must not appear without it:
#
#   sent      in the requests to Docker
#   planned   in the settings that a deploy or the planner reads, which exclude the container's
#   warned    in the warnings
#   rejected  in the errors; the default TEXT is "KEY: not supported"
#   inert     nothing changes, and "docker compose up --detach" changes nothing either
#
# If a key is never honored, its case covers its subkeys.

- keys:
    name: [shop, sent, '"Name":"shop_default"']
    version: ["3.8", warned, "version: obsolete"]
    jobs: [{}, rejected]
    models: [{}, rejected]
    include.[].path: [sub/other.yml, sent, '"Image":"included:default"']
- under: include.[]
  with: {include: [{path: sub/other.yml}]}
  keys:
    env_file: [sub/vars.env, sent, '"Image":"included:from-file"']
    project_directory: [., sent, '"DIR/data:/data:ro"']

# Services.
- under: services.*
  keys:
    annotations: [{a: b}, sent, '"Annotations":{"a":"b"}']
    attach: [false, inert]
    blkio_config: [{weight: 10}, rejected]
    cap_add: [[NET_ADMIN], sent, '"CapAdd":["CAP_NET_ADMIN"]']
    cap_drop: [[ALL], sent, '"CapDrop":["ALL"]']
    cgroup: [host, sent, '"CgroupnsMode":"host"']
    cgroup_parent: [a.slice, sent, '"CgroupParent":"a.slice"']
    command: [a "b c", sent, '"Cmd":["a","b c"]']
    container_name: [shop, warned, "container_name: containers are named after their service"]
    cpu_count: [1, rejected]
    cpu_percent: [1, rejected]
    cpu_period: [50000, warned, "cpu_period: has no effect without cpu_quota"]
    cpu_quota: [25000, sent, '"NanoCpus":250000000']
    cpu_rt_period: [1, rejected]
    cpu_rt_runtime: [1, rejected]
    cpu_shares: [73, sent, '"CpuShares":73']
    cpus: [0.5, sent, '"NanoCpus":500000000']
    cpuset: ["0", sent, '"CpusetCpus":"0"']
    credential_spec: [{file: a}, rejected]
    develop: [{watch: [{path: ., action: rebuild}]}, inert]
    device_cgroup_rules: [["c 1:3 mr"], sent, '"DeviceCgroupRules":["c 1:3 mr"]']
    devices: [[/dev/null], sent, '"PathOnHost":"/dev/null"']
    dns: [10.0.0.1, sent, '"Dns":["10.0.0.1"]']
    dns_opt: [[use-vc], sent, '"DnsOptions":["use-vc"]']
    dns_search: [example.com, sent, '"DnsSearch":["example.com"]']
    domainname: [example.com, sent, '"Domainname":"example.com"']
    entrypoint: [[/run], sent, '"Entrypoint":["/run"]']
    env_file: [vars.env, sent, '"Env":["QUOTED=text"]']
    env_file.[].path: [vars.env, sent, '"Env":["QUOTED=text"]']
    environment: [[A=b, TOKEN], sent, '"Env":["A=b","TOKEN=from-variable"]']
    expose: [[53/udp], sent, '"ExposedPorts":{"53/udp":{}}']
    external_links: [[a], rejected]
    extra_hosts: [[a=10.0.0.1], sent, '"ExtraHosts":["a:10.0.0.1"]']
    gpus: [all, sent, '"Count":-1']
    group_add: [[mail], sent, '"GroupAdd":["mail"]']
    hostname: [shop, sent, '"Hostname":"shop"']
    image: [shop:2, sent, '"Image":"shop:2"']
    init: [true, sent, '"Init":true']
    ipc: [shareable, sent, '"IpcMode":"shareable"']
    isolation: [default, rejected]
    label_file: [a, rejected]
    labels: [[a=b], sent, '"a":"b"']
    logging.driver: [local, sent, '"Type":"local"']
    logging.options: [{max-size: 1m}, sent, '"Config":{"max-size":"1m"}']
    mac_address: ["02:00:00:00:00:01", warned, "mac_address: has no effect"]
    mem_limit: [8m, sent, '"Memory":8388608']
    mem_reservation: [8m, sent, '"MemoryReservation":8388608']
    mem_swappiness: [10, sent, '"MemorySwappiness":10']
    memswap_limit: [-1, sent, '"MemorySwap":-1']
    models: [[a], rejected]
    network_mode: [host, sent, '"NetworkMode":"host"']
    oom_kill_disable: [true, sent, '"OomKillDisable":true']
    oom_score_adj: [7, sent, '"OomScoreAdj":7']
    pid: [host, sent, '"PidMode":"host"']
    pids_limit: [7, sent, '"PidsLimit":7']
    platform: [linux/arm64, sent, platform=linux/arm64]
    ports: [["8080:80"], sent, '"80/tcp":[{"HostIp":"","HostPort":"8080"}]']
    ports.[].target: [80, sent, '"PortBindings":{"80/tcp"']
    post_start.[].command: [a "b c", sent, '"Cmd":["a","b c"]']
    pre_start: [[{command: a}], rejected]
    pre_stop.[].command: [a "b c", sent, '"Cmd":["a","b c"]']
    privileged: [true, sent, '"Privileged":true']
    profiles: [[debug], rejected, "no services"]
    provider: [{type: a}, rejected]
    pull_policy: [always, planned, "pull_policy of web: always"]
    pull_refresh_after: [1h, warned, "pull_refresh_after: has no effect"]
    read_only: [true, sent, '"ReadonlyRootfs":true']
    restart: ["no", planned, '"attempts":1']
    runtime: [runsc, sent, '"Runtime":"runsc"']
    scale: [3, planned, '"replicas":3']
    security_opt: [[no-new-privileges], sent, '"SecurityOpt":["no-new-privileges"]']
    shm_size: [8m, sent, '"ShmSize":8388608']
    stdin_open: [true, sent, '"OpenStdin":true']
    stop_grace_period: [7s, sent, '"StopTimeout":7']
    stop_signal: [SIGINT, sent, '"StopSignal":"SIGINT"']
    storage_opt: [{size: 1G}, sent, '"StorageOpt":{"size":"1G"}']
    sysctls: [{net.core.somaxconn: 7}, sent, '"Sysctls":{"net.core.somaxconn":"7"}']
    tmpfs: ["/tmp:size=1m", sent, '"Tmpfs":{"/tmp":"size=1m"}']
    tty: [true, sent, '"Tty":true']
    ulimits: [{nofile: 7}, sent, '{"Name":"nofile","Hard":7,"Soft":7}']
    umask: ["022", rejected]
    use_api_socket: [true, rejected]
    user: ["7:8", sent, '"User":"7:8"']
    userns_mode: [host, sent, '"UsernsMode":"host"']
    uts: [host, sent, '"UTSMode":"host"']
    volumes: [["./sub:/mnt:ro,z"], sent, '"Binds":["DIR/sub:/mnt:ro,z"]']
    working_dir: [/app, sent, '"WorkingDir":"/app"']

# Values and combinations that change the outcome.
- under: services.*
  keys:
    mem_swappiness: [0, warned, "mem_swappiness: has no effect"]
    pull_policy: [daily, warned, "pull_policy: "]
    restart: ["on-failure:3", warned, "restart: the number of attempts has no effect"]
    stop_grace_period: [0s, warned, "stop_grace_period: has no effect"]
- under: services.*
  with: {services: {web: {cpu_quota: 10000, restart: always, env_file: [{path: vars.env}], ulimits: {nofile: {soft: 5, hard: 9}}}}}
  keys:
    cpu_period: [50000, sent, '"NanoCpus":200000000']
    deploy.restart_policy: [{condition: none}, warned, "restart: has no effect: deploy.restart_policy takes precedence"]
    env_file.[].format: [raw, sent, '"QUOTED=\"text\""']
    ulimits.*.soft: [6, sent, '"Soft":6']
    ulimits.*.hard: [8, sent, '"Hard":8']
- under: services.*.env_file.[]
  with: {services: {web: {env_file: [{path: missing.env}]}}}
  keys:
    required: [false, sent, POST /containers/create]

# References to other services.
- under: services.*
  with: {services: {db: {image: db, user: "7", volumes: ["./sub:/mnt"]}}}
  keys:
    depends_on: [[db], planned, '"depends_on":[{"service":"db"}]']
    extends.service: [db, planned, '"stateful":true,"job":{"endless":true},"drain":0}}']
    links: [["db:database"], sent, '"database"']
    volumes_from: [["db:ro"], sent, '"DIR/sub:/mnt:ro"']
- under: services.*
  with: {services: {db: {image: db, volumes: [/anonymous]}}}
  keys:
    volumes_from: [[db], rejected, "volumes_from[0]: this would share only the named volumes"]
- under: services.*
  with: {services: {web: {extends: {service: base}}}}
  keys:
    extends.file: [sub/other.yml, sent, '"User":"77"']
- under: services.*.depends_on.*
  with: {services: {db: {image: db, healthcheck: {test: ok}}, web: {depends_on: {db: {condition: service_started}}}}}
  keys:
    condition: [service_healthy, planned, '"healthy":true']
    restart: [true, planned, '"restart":true']
- under: services.*.depends_on.*
  with: {services: {db: {image: db, profiles: [debug]}, web: {depends_on: {db: {condition: service_started}}}}}
  keys:
    required: [false, sent, POST /containers/create]

- under: services.*.build
  with: {services: {web: {build: {context: .}}}, secrets: {token: {file: token.txt}}}
  keys:
    additional_contexts: [{a: sub}, warned, "additional_contexts: not supported by --build"]
    args: [[A=b, TOKEN], sent, 'buildargs={"A":"b","TOKEN":"from-variable"}']
    cache_from: [[shop], sent, 'cachefrom=["shop"]']
    cache_to: [[shop], warned, "cache_to: not supported by --build"]
    context: [sub, sent, file=other.yml]
    dockerfile: [Dockerfile.other, sent, dockerfile=Dockerfile.other]
    dockerfile_inline: [FROM inline, sent, text=FROM inline]
    entitlements: [[network.host], warned, "entitlements: not supported by --build"]
    extra_hosts: [["a=10.0.0.1", "b:[::1]"], sent, "extrahosts=a:10.0.0.1&extrahosts=b:::1"]
    isolation: [default, warned, "isolation: not supported by --build"]
    labels: [{a: b}, sent, 'labels={"a":"b"}']
    network: [none, sent, networkmode=none]
    no_cache: [true, sent, nocache=1]
    no_cache_filter: [[a], warned, "no_cache_filter: not supported by --build"]
    platforms: [[linux/arm64], sent, platform=linux/arm64]
    privileged: [true, warned, "privileged: not supported by --build"]
    provenance: [true, warned, "provenance: not supported by --build"]
    pull: [true, sent, pull=1]
    sbom: [true, warned, "sbom: not supported by --build"]
    secrets.[].source: [token, sent, "map[token:DIR/token.txt]"]
    shm_size: [8m, sent, shmsize=8388608]
    ssh: [[default], warned, "ssh: not supported by --build"]
    tags: [[shop:2], sent, t=shop:2]
    target: [prod, sent, target=prod]
    ulimits: [{nofile: 7}, warned, "ulimits: not supported by --build"]
- under: services.*.build
  with: {services: {web: {build: {secrets: [{source: token}]}}}, secrets: {token: {file: token.txt}}}
  keys:
    extra_hosts: [{a: [10.0.0.1, 10.0.0.2]}, sent, "extrahosts=a:10.0.0.1&extrahosts=a:10.0.0.2"]
    secrets.[].target: [npm, sent, "map[npm:DIR/token.txt]"]
    secrets.[].uid: ["7", warned, "uid: has no effect"]
    secrets.[].gid: ["7", warned, "gid: has no effect"]
    secrets.[].mode: ["0400", warned, "mode: has no effect"]

- under: services.*.deploy
  keys:
    endpoint_mode: [dnsrr, planned, dnsrr]
    labels: [{a: b}, inert]
    mode: [global, planned, '"global":true']
    placement.constraints: [[node.labels.disk == ssd], planned, '{"label":"disk","value":"ssd"}']
    placement.max_replicas_per_node: [2, planned, '"max_per_host":2']
    placement.preferences.[].spread: [node.labels.zone, planned, '"spread":["zone"]']
    replicas: [3, planned, '"replicas":3']
    resources.limits.cpus: ["0.5", sent, '"NanoCpus":500000000']
    resources.limits.memory: [8m, sent, '"Memory":8388608']
    resources.limits.pids: [7, sent, '"PidsLimit":7']
    resources.reservations.cpus: ["0.5", sent, '"CpuShares":2856']
    resources.reservations.devices.[].capabilities: [[tpu], sent, '"Capabilities":[["tpu"]]']
    resources.reservations.generic_resources: [[], rejected]
    resources.reservations.memory: [8m, sent, '"MemoryReservation":8388608']
    restart_policy.condition: [none, planned, '"attempts":1']
    restart_policy.delay: [5s, warned, "delay: has no effect"]
    restart_policy.max_attempts: [3, warned, "max_attempts: the number of attempts has no effect"]
    restart_policy.window: [5s, warned, "window: has no effect"]
    rollback_config: [{order: stop-first}, warned, "rollback_config: has no effect"]
    update_config.delay: [7s, planned, '"delay":7000000000']
    update_config.failure_action: [pause, planned, '"on_failure":"pause"']
    update_config.max_failure_ratio: [0.5, planned, '"max_failure_ratio":0.5']
    update_config.monitor: [7s, planned, '"monitor":7000000000']
    update_config.parallelism: [2, planned, '"parallelism":2']
- under: services.*.deploy.update_config
  with: {services: {web: {expose: [80]}}}
  keys:
    order: [stop-first, planned, '"stop_first":true']
- under: services.*.deploy.restart_policy
  with: {services: {web: {deploy: {restart_policy: {condition: on-failure}}}, app: {image: app, depends_on: {web: {condition: service_completed_successfully}}}}}
  keys:
    condition: [never, warned, '"never" is treated as any']
    max_attempts: [7, planned, '"attempts":7']

# Devices.
- under: services.*.deploy.resources.reservations.devices.[]
  with: {services: {web: {deploy: {resources: {reservations: {devices: [{capabilities: [gpu]}]}}}}}}
  keys: &request
    capabilities: [[gpu, compute], sent, '"Capabilities":[["gpu","compute"]]']
    count: [2, sent, '"Count":2']
    device_ids: [["3"], sent, '"DeviceIDs":["3"]']
    driver: [nvidia, sent, '"Driver":"nvidia"']
    options: [{a: b}, sent, '"Options":{"a":"b"}']
- under: services.*.gpus.[]
  keys: *request
- under: services.*.devices.[]
  with: {services: {web: {devices: [{source: /dev/null, target: /dev/a}]}}}
  keys:
    source: [/dev/zero, sent, '"PathOnHost":"/dev/zero"']
    target: [/dev/b, sent, '"PathInContainer":"/dev/b"']
    permissions: [r, sent, '"CgroupPermissions":"r"']

- under: services.*.healthcheck
  keys:
    disable: [true, sent, '"Test":["NONE"]']
    interval: [7s, sent, '"Interval":7000000000']
    retries: [7, sent, '"Retries":7']
    start_interval: [7s, warned, "start_interval: has no effect"]
    start_period: [7s, sent, '"StartPeriod":7000000000']
    test: [ok, sent, '"Test":["CMD-SHELL","ok"]']
    timeout: [7s, sent, '"Timeout":7000000000']

- under: services.*.ports.[]
  with: {services: {web: {ports: [{target: 80}]}}}
  keys:
    app_protocol: [http, inert]
    host_ip: [127.0.0.1, sent, '"HostIp":"127.0.0.1"']
    mode: [host, inert]
    name: [http, inert]
    protocol: [udp, sent, '"PortBindings":{"80/udp"']
    published: [8080, sent, '"HostPort":"8080"']

# Mounts and volumes.
- under: services.*.volumes.[]
  with: {services: {web: {volumes: [{type: bind, source: ., target: /mnt}]}}}
  keys:
    bind.propagation: [rshared, sent, rshared]
    bind.recursive: [disabled, warned, "recursive: has no effect"]
    bind.selinux: [Z, sent, '"DIR:/mnt:rw,Z"']
    consistency: [cached, inert]
    source: [./sub, sent, DIR/sub]
    target: [/other, sent, /other]
- under: services.*.volumes.[]
  with: {services: {web: {volumes: [{type: bind, source: ., target: /mnt, bind: {create_host_path: true}}]}}}
  keys:
    bind.create_host_path: [false, sent, '{"Type":"bind","Source":"DIR","Target":"/mnt"}']
    bind: [{create_host_path: false, selinux: z}, warned, "create_host_path: false has no effect with selinux"]
- under: services.*.volumes.[]
  with: {services: {web: {volumes: [{type: volume, target: /mnt}]}}}
  keys:
    image: [{subpath: a}, rejected, "image: "]
    read_only: [true, sent, '"ReadOnly":true']
    type: [tmpfs, sent, '"Type":"tmpfs"']
    volume.labels: [{a: b}, warned, "labels: has no effect"]
    volume.nocopy: [true, sent, '"NoCopy":true']
    volume.subpath: [a, sent, '"Subpath":"a"']
- under: services.*.volumes.[]
  with: {services: {web: {volumes: [{type: tmpfs, target: /mnt}]}}}
  keys:
    tmpfs.mode: [0o700, sent, '"Mode":448']
    tmpfs.size: [8m, sent, '"SizeBytes":8388608']
- under: volumes.*
  with: {services: {web: {volumes: ["data:/mnt"]}}, volumes: {data: {}}}
  keys:
    driver: [rexray, sent, '"Driver":"rexray"']
    driver_opts: [{type: nfs}, sent, '"DriverOpts":{"type":"nfs"}']
    external: [true, sent, "volume data: it is external and does not exist"]
    external.name: [existing, sent, '"Source":"existing"']
    labels: [{a: b}, sent, '"a":"b"']
    name: [shop, sent, '"Source":"shop"']
- under: volumes.*
  with: {volumes: {unused: {}}}
  keys:
    external: [true, warned, "volumes.unused: not used by any service"]

# Networks.
- under: services.*
  with: {networks: {front: {}}}
  keys:
    networks: [[front], sent, '"NetworkMode":"acme_front"']
- under: services.*.networks.*
  with: {services: {web: {networks: {front: {}}}}, networks: {front: {}}}
  keys:
    aliases: [[www], sent, '"www"']
    driver_opts: [{a: b}, warned, "driver_opts: has no effect"]
    gw_priority: [1, warned, "gw_priority: has no effect"]
    interface_name: [eth7, warned, "interface_name: has no effect"]
    ipv4_address: [10.0.0.7, sent, '"IPv4Address":"10.0.0.7"']
    ipv6_address: ["fd00::7", sent, '"IPv6Address":"fd00::7"']
    link_local_ips: [["fe80::7"], warned, "link_local_ips: has no effect"]
    mac_address: ["02:00:00:00:00:01", warned, "mac_address: has no effect"]
    priority: [1, warned, ".priority: has no effect"]
    use_service_name_alias: [false, warned, "use_service_name_alias: has no effect"]
- under: networks.*
  with: {networks: {default: {}}}
  keys:
    attachable: [true, inert] # Containers can attach to any network but an overlay network.
    driver: [macvlan, sent, '"Driver":"macvlan"']
    driver_opts: [{a: b}, sent, '"Options":{"a":"b"}']
    enable_ipv4: [false, warned, "enable_ipv4: has no effect"]
    enable_ipv6: [true, sent, '"EnableIPv6":true']
    external: [true, sent, "network default: it is external and does not exist"]
    external.name: [existing, sent, '"NetworkMode":"existing"']
    internal: [true, sent, '"Internal":true']
    ipam.config.[].aux_addresses: [{a: 10.0.0.7}, sent, '"AuxiliaryAddresses":{"a":"10.0.0.7"}']
    ipam.config.[].gateway: [10.0.0.7, sent, '"Gateway":"10.0.0.7"']
    ipam.config.[].ip_range: [10.0.0.0/25, sent, '"IPRange":"10.0.0.0/25"']
    ipam.config.[].subnet: [10.0.0.0/24, sent, '"Subnet":"10.0.0.0/24"']
    ipam.driver: [dhcp, sent, '"IPAM":{"Driver":"dhcp"']
    ipam.options: [{a: b}, warned, "options: has no effect"]
    labels: [{a: b}, sent, '"a":"b"']
    name: [shop, sent, '"NetworkMode":"shop"']
- under: networks.*
  with: {networks: {default: {driver: overlay}}}
  keys:
    attachable: [true, warned, "attachable: has no effect"]
- under: networks.*
  with: {networks: {default: {external: true, name: existing}}}
  keys:
    enable_ipv6: [true, warned, "enable_ipv6: has no effect on an external resource"]
    internal: [true, warned, "internal: has no effect on an external resource"]

# Secrets and configs.
- under: services.*
  with: {secrets: {token: {environment: TOKEN}}, configs: {token: {environment: TOKEN}}}
  keys:
    secrets.[].source: [token, sent, file=run/secrets/token]
    configs.[].source: [token, sent, file=token]
- under: services.*.secrets.[]
  with: &secret {services: {web: {user: root, secrets: [{source: token}]}}, secrets: {token: {environment: TOKEN}}}
  keys: &reference
    target: [/etc/token, sent, file=etc/token]
    uid: ["7", sent, uid=7]
    gid: ["7", sent, gid=7]
    mode: ["0400", sent, mode=400]
- under: services.*.configs.[]
  with: &config {services: {web: {user: root, configs: [{source: token}]}}, configs: {token: {environment: TOKEN}}}
  keys: *reference
- under: services.*.secrets.[]
  with: {services: {web: {secrets: [{source: token}]}}, secrets: {token: {file: token.txt, x-local: true}}}
  keys:
    uid: ["7", warned, "uid: has no effect"]
    gid: ["7", warned, "gid: has no effect"]
    mode: ["0400", warned, "mode: has no effect"]
- under: secrets.*
  with: {services: {web: {secrets: [token]}}, secrets: {token: {}}}
  keys:
    environment: [TOKEN, sent, text=from-variable]
    file: [token.txt, sent, '"Source":"DIR/token.txt","Target":"/run/secrets/token","ReadOnly":true']
- under: configs.*
  with: {services: {web: {configs: [token]}}, configs: {token: {}}}
  keys:
    content: [inline, sent, text=inline]
    environment: [TOKEN, sent, text=from-variable]
    file: [token.txt, sent, '"Source":"DIR/token.txt","Target":"/token","ReadOnly":true']
- under: secrets.*
  with: *secret
  keys:
    driver: [vault, rejected]
    driver_opts: [{a: b}, inert]
    external: [true, rejected]
    labels: [{a: b}, inert]
    name: [shop, inert]
    template_driver: [golang, rejected]
- under: configs.*
  with: *config
  keys:
    external: [true, rejected]
    labels: [{a: b}, inert]
    name: [shop, inert]
    template_driver: [golang, rejected]

# Hooks.
- under: services.*.post_start.[]
  with: {services: {web: {post_start: [{command: a}]}}}
  keys:
    environment: [{A: b}, sent, '"Env":["A=b"]']
    privileged: [true, sent, '"Privileged":true']
    user: ["7", sent, '"User":"7"']
    working_dir: [/app, sent, '"WorkingDir":"/app"']
- under: services.*.pre_stop.[]
  with: {services: {web: {pre_stop: [{command: a}]}}}
  keys:
    environment: [{A: b}, sent, '"Env":["A=b"]']
    privileged: [true, sent, '"Privileged":true']
    user: ["7", sent, '"User":"7"']
    working_dir: [/app, sent, '"WorkingDir":"/app"']

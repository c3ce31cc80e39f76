# A complete example of supervisord's configuration. Copy it to
# /etc/supervisord/docker-compose.prod.yml and adapt it. Changes are applied within
# a second; an invalid file is rejected with line and column, and the previous
# configuration stays active.
#
# The same file works with docker compose. Keys that start with x- are read by
# supervisord; docs/reference/configuration.md explains them.
#
# The files named under `secrets` must exist first:
#   install -d -m 700 secrets
#   openssl rand -hex 24 | install -m 644 /dev/stdin secrets/postgres_password
#   printf 'requirepass %s\n' "$(openssl rand -hex 24)" | install -m 644 /dev/stdin secrets/redis.conf
# (Mode 644 inside a directory with mode 700: on the host only root can read the
# files, while the container's unprivileged user can read the one mounted into it.)
#
# Backups are encrypted with age. Create a key, and keep a copy away from the hosts:
#   age-keygen -o age.key
#   echo "BACKUP_PUBLIC_KEY=$(age-keygen -y age.key)" >> .env
# Save the bucket's credentials as s3.key, in the format of ~/.aws/credentials and with
# mode 600. Keep both files out of version control and images.

# Networks and volumes are named after the project: this file's directory,
# COMPOSE_PROJECT_NAME, or the name key (not supported by docker-compose v1).
# name: acme

# Settings shared by all services. A custom x- key has no effect until it is referenced.
x-hardening: &hardening
  restart: unless-stopped
  init: true
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  ulimits:
    nofile: {soft: 65536, hard: 65536}
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}

x-supervisor:
  nginx:
    listen: ["80"]
    # listen_tls: ["443"]
  # The certificate source for services with x-ingress.tls: auto. For
  # Let's Encrypt, only the email address is required.
  # tls:
  #   email: ops@example.com
  #   ca: letsencrypt # or letsencrypt-staging, or the URL of an ACME directory
  #   orders_per_day: 50
  #   dns: {exec: [/usr/local/bin/dns-hook], wait: 30s} # for wildcards
  # External databases can also be monitored and backed up:
  # databases:
  #   - name: billing
  #     engine: mysql
  #     address: "db.internal:3306"
  #     backup: # the x-backup keys plus login settings
  #       {user: backup, database: billing, credentials_file: ./billing.cnf, verify_image: "mysql:8", to: ["s3://bucket/prefix"], schedule: "0 3 * * *", verify: weekly}
  # Backups in a bucket survive the loss of a host. Set your store's endpoint here and
  # your bucket in x-backup.to. A deploy sends both key files to every host.
  backup:
    s3: {endpoint: "https://s3.example.com", region: eu-1, credentials_file: ./s3.key}
    age_identity_file: ./age.key

services:
  backend:
    <<: *hardening
    image: acme/backend:${BACKEND_VERSION:-1.4}
    user: "10001:10001"
    environment:
      PORT: "4000"
      LOG_LEVEL: ${LOG_LEVEL:-info}
      DATABASE_HOST: postgres
      DATABASE_NAME: acme
      DATABASE_USER: acme
      DATABASE_PASSWORD_FILE: /run/secrets/postgres_password
      REDIS_HOST: redis
      REDIS_CONFIG_FILE: /run/secrets/redis.conf
    secrets: [postgres_password, redis.conf]
    expose: ["4000"]
    networks: [front, data]
    tmpfs: ["/tmp:size=64m,mode=1777"]
    depends_on:
      postgres: {condition: service_healthy}
      redis: {condition: service_healthy}
    stop_grace_period: 15s
    pids_limit: 512
    deploy:
      replicas: 3
      resources:
        limits: {cpus: "2.0", memory: 2G}
        reservations: {cpus: "0.25", memory: 256M}
    # Percentages are relative to the limits above.
    x-autoscale:
      min: 2
      max: 12
      cpu: {scale_out_above: 70%, scale_in_below: 30%}
      memory: {scale_out_above: 80%, scale_in_below: 50%}
      # The defaults suit most services. You can also set:
      # sample_every: 1s
      # warm_up: 5s
      # scale_out: {window: 2s, stabilization: 0s, cooldown: 10s, max_step: 100%}
      # scale_in: {window: 30s, stabilization: 3m, cooldown: 1m, max_step: 1}
    x-ingress:
      hosts: [api.example.com]
      # tls: auto # needs x-supervisor.tls; or manual: supervisord certs import
      # hsts: 8760h
      port: 4000
      health: {path: /admin/monitoring/health, every: 30s, timeout: 5s}
      balance: least_conn # or sticky: {cookie: session}
      rate_limit: {rate: 50r/s, burst: 100}
      cors:
        origins: ["https://app.example.com"]
        credentials: true
        max_age: 1h
      max_body: 10m
      timeouts: {connect: 2s, read: 60s, send: 60s}
      static: [{path: /assets/, max_age: 24h}]
      # A stopping instance waits up to timeouts.read for its responses to start,
      # and 30s for other connections. drain replaces both limits.
      # drain: 2m
      # Ramp a new instance up to its full share of requests gradually.
      # slow_start: 30s

  # A service that writes to a named volume runs as a single instance and is
  # never moved automatically. Well-known database images are detected and monitored.
  postgres:
    <<: *hardening
    image: postgres:16-alpine
    user: "70:70"
    environment:
      POSTGRES_DB: acme
      POSTGRES_USER: acme
      POSTGRES_PASSWORD_FILE: /run/secrets/postgres_password
      PGDATA: /var/lib/postgresql/data/pgdata
    secrets: [postgres_password]
    volumes: ["postgres-data:/var/lib/postgresql/data"]
    networks: [data]
    tmpfs: ["/tmp:size=64m", "/run/postgresql:size=1m,uid=70,gid=70", "/dev/shm:size=256m"]
    healthcheck:
      test: ["CMD-SHELL", "pg_isready -U acme -d acme"]
      interval: 5s
      timeout: 3s
      retries: 5
      start_period: 30s
    x-backup:
      schedule: "0 3 * * *"
      timezone: Europe/Berlin
      to: [/var/backups/supervisord, "s3://acme-backups/production"]
      keep: {last: 3, daily: 7, weekly: 4, monthly: 6}
      verify: weekly
      encrypt_to: ["${BACKUP_PUBLIC_KEY:?set it to an age public key}"]
      # before_deploy: true
      # low_priority: true
    # SIGINT is PostgreSQL's fast shutdown.
    stop_signal: SIGINT
    stop_grace_period: 2m
    pids_limit: 256
    deploy:
      resources:
        limits: {cpus: "2.0", memory: 2G}
        reservations: {memory: 1G}

  redis:
    <<: *hardening
    image: redis:7-alpine
    user: "999:1000"
    command: ["redis-server", "/run/secrets/redis.conf", "--appendonly", "yes", "--maxmemory", "400mb", "--maxmemory-policy", "allkeys-lru"]
    secrets: [redis.conf]
    volumes: ["redis-data:/data"]
    networks: [data]
    healthcheck:
      test: ["CMD-SHELL", "REDISCLI_AUTH=$$(cut -d' ' -f2 /run/secrets/redis.conf) redis-cli ping | grep -q PONG"]
      interval: 5s
      timeout: 3s
      retries: 5
    x-backup:
      schedule: "0 3 * * *"   # as for postgres, so that the backups form a set
      timezone: Europe/Berlin
      to: [/var/backups/supervisord, "s3://acme-backups/production"]
      keep: {last: 3, daily: 7}
      verify: weekly
      encrypt_to: ["${BACKUP_PUBLIC_KEY:?set it to an age public key}"]
    stop_grace_period: 30s
    pids_limit: 64
    deploy:
      resources:
        limits: {cpus: "1.0", memory: 512M}

networks:
  # nginx reaches the backend here. It is the only way in from outside.
  front: {}
  # This network has no external connectivity.
  data:
    internal: true

volumes:
  postgres-data: {}
  redis-data: {}

secrets:
  postgres_password:
    file: ./secrets/postgres_password
  redis.conf:
    file: ./secrets/redis.conf

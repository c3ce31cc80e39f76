# For supervisord. Set DB_PASSWORD in .env.
name: django
services:
  proxy:
    image: nginx:1.28
    restart: always
    volumes: ["./nginx.conf:/etc/nginx/conf.d/default.conf:ro"]
    depends_on:
      web: {condition: service_healthy}
    x-ingress:
      hosts: [django.example.com]
      port: 80
      max_body: 20m
      health: {path: /proxy-health}
  web:
    image: django-notes:1
    restart: always
    x-ingress: {internal: true, port: 8000}
    environment: &environment
      DB_PASSWORD: "${DB_PASSWORD:?}"
    depends_on: &dependencies
      migrate: {condition: service_completed_successfully}
      redis: {condition: service_started}
    healthcheck:
      test: [CMD, python3, -c, "import urllib.request as r; r.urlopen('http://localhost:8000/health')"]
      interval: 5s
      start_period: 2m
    deploy: {resources: {limits: {cpus: "1.0", memory: 256M}}}
    x-deploy: {ready_within: 3m}
    x-autoscale:
      min: 2
      max: 6
      cpu: {scale_out_above: 70%, scale_in_below: 30%}
  worker:
    image: django-notes:1
    restart: always
    command: [python3, -m, celery, --app, notes.tasks, worker, --concurrency, "2", --without-mingle, --without-gossip]
    environment: *environment
    depends_on: *dependencies
    stop_grace_period: 1m
  migrate:
    image: django-notes:1
    command: [python3, -m, django, migrate]
    environment: *environment
    depends_on:
      db: {condition: service_healthy}
  db:
    image: postgres:15
    restart: always
    environment: {POSTGRES_DB: notes, POSTGRES_USER: notes, POSTGRES_PASSWORD: "${DB_PASSWORD:?}"}
    volumes: ["db-data:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, notes], interval: 5s, start_period: 2m}
    x-backup:
      schedule: "0 3 * * *"
      to: [/var/backups/supervisord]
  redis:
    image: redis:7
    restart: always
    command: [redis-server, --appendonly, "yes"]
    volumes: ["redis-data:/data"]
volumes:
  db-data: {}
  redis-data: {}

# For supervisord. Set DB_PASSWORD and DB_ROOT_PASSWORD in .env.
name: wordpress
services:
  wordpress:
    image: wordpress-site:1
    restart: always
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_NAME: wordpress
      WORDPRESS_DB_USER: wordpress
      WORDPRESS_DB_PASSWORD: "${DB_PASSWORD:?}"
      WORDPRESS_CONFIG_EXTRA: "define('WPMU_PLUGIN_DIR', '/usr/src/plugins');"
    depends_on:
      db: {condition: service_healthy}
    volumes:
      # All instances share WordPress's files and uploads, so they stay on one host.
      # The directory is /srv/wordpress, and a side project gets its own.
      - {type: bind, source: "/srv/${COMPOSE_PROJECT_NAME}", target: /var/www/html, x-shared: host}
    deploy: {resources: {limits: {cpus: "1.0", memory: 512M}}}
    x-deploy: {ready_within: 3m}
    x-autoscale:
      min: 2
      max: 6
      cpu: {scale_out_above: 70%, scale_in_below: 30%}
    x-ingress:
      hosts: [wordpress.example.com]
      port: 9000
      protocol: fastcgi
      fastcgi: {scripts: ["/*.php", /wp-admin/]}
      files: [{path: /, dir: "/srv/${COMPOSE_PROJECT_NAME}"}]
      max_body: 20m
      health: {path: /health}
  db:
    image: mariadb:10.11
    restart: always
    environment:
      MARIADB_DATABASE: wordpress
      MARIADB_USER: wordpress
      MARIADB_PASSWORD: "${DB_PASSWORD:?}"
      MARIADB_ROOT_PASSWORD: "${DB_ROOT_PASSWORD:?}"
    volumes: ["db-data:/var/lib/mysql"]
    healthcheck:
      test: [CMD-SHELL, 'MYSQL_PWD=$$MARIADB_PASSWORD mariadb -h 127.0.0.1 -u wordpress -e "SELECT 1"']
      interval: 5s
      start_period: 2m
    x-backup:
      schedule: "0 3 * * *"
      to: [/var/backups/supervisord]
volumes:
  db-data: {}

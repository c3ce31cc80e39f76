# For developing supervisord from the source in this directory:
#
#   docker compose run --rm test                                    # the tests that need only Go
#   docker compose -f examples/backend/docker-compose.yml build     # something to run
#   docker compose up --build                                       # the daemon and its nginx
#   curl -i 127.0.0.1:8080/?ms=20                                   # the backend, behind nginx
#   docker compose exec supervisord /supervisord status
#
# The daemon uses this host's engine. Containers that it starts keep running after
# "down".

services:
  supervisord:
    build: .
    # The instances' published ports, the status server and the API are on the
    # host's loopback; metrics are read from the cgroups of the host's
    # processes.
    network_mode: host
    pid: host
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock
      - /sys/fs/cgroup:/sys/fs/cgroup:ro
      # Mount the directory, because editors replace the file when they save it.
      - ./examples/backend:/etc/supervisord:ro
      - nginx:/etc/nginx
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
      - state:/var/lib/supervisord
    depends_on: [nginx]

  nginx:
    image: nginx:1.28
    # This name is referenced in examples/backend/docker-compose.prod.yml.
    container_name: supervisord-nginx
    network_mode: host
    # The nginx master must be PID 1 to receive signals.
    entrypoint: ["nginx", "-g", "daemon off;"]
    volumes:
      # Shared with the daemon, at the same paths. A new volume is populated
      # from the image.
      - nginx:/etc/nginx
      - ./nginx.conf:/etc/nginx/nginx.conf:ro

  test:
    image: golang:1.27
    profiles: [test]
    working_dir: /src
    command: ["make", "unit"]
    volumes:
      - .:/src
      - go:/go
      - go-build:/root/.cache/go-build

volumes:
  nginx: {}
  state: {}
  go: {}
  go-build: {}

# An image for trying supervisord in a container. In production it runs as a
# systemd service (systemd/supervisord.service). docker-compose.yml shows the
# host access that the container needs.
#
#   docker build -t supervisord .

FROM golang:1.27 AS build
WORKDIR /src
# This layer is cached until go.mod or go.sum changes.
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w -X main.version=${VERSION}" -o /supervisord ./cmd/supervisord

FROM scratch
COPY --from=build /supervisord /supervisord
# For ACME, S3 and webhooks.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
# Run as root: the Docker socket requires it, and access to it is equivalent to root.
VOLUME /var/lib/supervisord
STOPSIGNAL SIGTERM
ENTRYPOINT ["/supervisord"]
CMD ["run"]

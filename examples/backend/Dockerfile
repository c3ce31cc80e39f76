# A multi-stage Dockerfile for a service: the first stage has the toolchain,
# and the final image contains only the binary.
#
#   docker build -t acme/backend:1.4 .

FROM golang:1.27 AS build
WORKDIR /src
# The example has no dependencies and no go.mod. If your service does,
# copy go.mod and go.sum first and run "go mod download", so that the layer is
# cached until they change.
RUN go mod init example.com/backend
COPY *.go ./
RUN CGO_ENABLED=0 go build -trimpath -ldflags="-s -w" -o /backend .

FROM scratch
COPY --from=build /backend /backend
# Use a numeric ID, because scratch has no /etc/passwd.
USER 10001:10001
EXPOSE 4000
STOPSIGNAL SIGTERM
ENTRYPOINT ["/backend"]

# The Debian package: "make deb", or "make release". It contains the binary, the unit, the manual,
# nginx.conf and the example compose file.
# "supervisord install" then replaces nginx's main configuration.
name: supervisord
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: none
section: admin
priority: optional
maintainer: The supervisord authors <supervisord@users.noreply.github.com>
description: |
  Runs containers behind nginx and scales them by load.
  One daemon on each host of a small cluster runs the services of a compose
  file, scales them by load, distributes them over the hosts, keeps nginx's
  upstreams up to date, and tolerates the loss of hosts.
  This is not the Python process manager in the supervisor package.
homepage: https://github.com/supervisord/supervisord
license: Apache-2.0
# The Python program Supervisor also installs /usr/bin/supervisord.
conflicts:
  - supervisor
recommends:
  - docker.io | docker-ce
  - nginx
  - libnginx-mod-http-lua
contents:
  - src: ${PROGRAM}
    dst: /usr/bin/supervisord
    expand: true
    file_info: {mode: 0755}
  - src: ${STAGE}/supervisord.service
    dst: /lib/systemd/system/supervisord.service
    expand: true
  - src: systemd/supervisord-ports.service
    dst: /lib/systemd/system/supervisord-ports.service
  - src: ${STAGE}/common/completions/supervisord.bash
    dst: /usr/share/bash-completion/completions/supervisord
    expand: true
  - src: ${STAGE}/common/completions/_supervisord
    dst: /usr/share/zsh/vendor-completions/_supervisord
    expand: true
  - src: ${STAGE}/common/completions/supervisord.fish
    dst: /usr/share/fish/vendor_completions.d/supervisord.fish
    expand: true
  - src: docker-compose.prod.yml
    dst: /usr/share/doc/supervisord/examples/docker-compose.prod.yml
  - src: nginx.conf
    dst: /usr/share/doc/supervisord/nginx.conf
  - src: README.md
    dst: /usr/share/doc/supervisord/README.md
  - src: CHANGELOG.md
    dst: /usr/share/doc/supervisord/CHANGELOG.md
  - src: docs/*.md
    dst: /usr/share/doc/supervisord/docs/
  - src: docs/reference/*.md
    dst: /usr/share/doc/supervisord/docs/reference/
  - src: docs/start/*.md
    dst: /usr/share/doc/supervisord/docs/start/
  - src: docs/deploy/*.md
    dst: /usr/share/doc/supervisord/docs/deploy/
  - src: docs/scale/*.md
    dst: /usr/share/doc/supervisord/docs/scale/
  - src: docs/traffic/*.md
    dst: /usr/share/doc/supervisord/docs/traffic/
  - src: docs/data/*.md
    dst: /usr/share/doc/supervisord/docs/data/
  - src: docs/operate/*.md
    dst: /usr/share/doc/supervisord/docs/operate/
  - src: docs/internals/*.md
    dst: /usr/share/doc/supervisord/docs/internals/
  - src: docs/man/*.8
    dst: /usr/share/man/man8/
  - src: LICENSE
    dst: /usr/share/doc/supervisord/copyright
  - dst: /etc/supervisord
    type: dir
    file_info: {mode: 0755}
scripts:
  postinstall: systemd/package/postinst
  preremove: systemd/package/prerm
  postremove: systemd/package/postrm

# Stands in for the official wordpress:fpm image.
FROM unpacked
COPY root/ /
WORKDIR /var/www/html
VOLUME /var/www/html
EXPOSE 9000
STOPSIGNAL SIGQUIT
ENTRYPOINT ["/entry"]
CMD ["php-fpm8.2", "--nodaemonize"]

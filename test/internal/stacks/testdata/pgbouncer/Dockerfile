# Stands in for an image of PgBouncer.
FROM unpacked
ENV PATH=/usr/lib/postgresql/15/bin:/usr/sbin:/usr/bin:/bin
EXPOSE 5432
USER www-data
CMD ["pgbouncer", "/etc/pgbouncer/pgbouncer.ini"]

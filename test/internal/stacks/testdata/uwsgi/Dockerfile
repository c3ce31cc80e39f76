# A WSGI application that speaks uwsgi.
FROM unpacked
COPY echo.py /
CMD ["uwsgi-core", "--plugin", "python311", "--socket", ":4000", "--wsgi-file", "/echo.py", "--master", "--processes", "2", "--die-on-term", "--disable-logging"]

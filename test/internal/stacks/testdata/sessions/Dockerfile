# A Socket.IO server and a Celery worker.
FROM unpacked
RUN python3 -m compileall -qq /usr/lib/python3.* /usr/lib/python3/dist-packages
COPY chat.py jobs.py /app/
WORKDIR /app

# Stands in for the official python image and the packages of requirements.txt.
FROM unpacked
RUN python3 -m compileall -qq /usr/lib/python3.* /usr/lib/python3/dist-packages

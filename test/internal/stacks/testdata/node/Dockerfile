# Stands in for the official node image and the packages of package.json.
FROM unpacked
ENV NODE_PATH=/usr/share/nodejs

-- Detects that the client of a held request has closed its connection. ngx.on_abort misses that if
-- the socket has unread bytes, such as the close_notify alert of TLS.
local ffi = require "ffi"
local get_request = require("resty.core.base").get_request
local M = {}

local POLLRDHUP = 0x2000

-- The first two types have the leading fields of ngx_connection_t and ngx_http_request_t.
ffi.cdef [[
typedef struct { void *data, *read, *write; int fd; } supervisord_connection;
typedef struct { uint32_t signature; supervisord_connection *connection; } supervisord_held_request;
typedef struct { int fd; short events, revents; } supervisord_pollfd;
int supervisord_poll(supervisord_pollfd *fds, unsigned long count, int timeout) __asm__("poll");
]]
local pollfd = ffi.new("supervisord_pollfd", { events = POLLRDHUP })

-- socket returns the file descriptor of the current request's connection.
function M.socket()
    return ffi.cast("supervisord_held_request *", get_request()).connection.fd
end

function M.is_closed(socket)
    pollfd.fd = socket
    return ffi.C.supervisord_poll(pollfd, 1, 0) > 0
end

return M

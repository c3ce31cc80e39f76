-- The only module that uses nginx's C structures and functions. A wrong layout would crash the worker, so
-- on an unverified version the functions do without them. The balancer then rejects the daemon's list,
-- which makes the daemon configure nginx without Lua.
local ffi = require "ffi"
local get_request = require("resty.core.base").get_request
local C = ffi.C
local M = {}

-- The declarations below are the same in all releases from nginx 1.18 to 1.31. Compare them with nginx's
-- source before you widen this range.
local FIRST_VERIFIED, FIRST_UNVERIFIED = 1018000, 1032000

local LONG_AGO = 86400
local READ_WRITE, SHARED_ANONYMOUS = 0x3, 0x21
local POLLRDHUP = 0x2000

-- These are the leading fields of nginx's public structures, which no build option changes.
ffi.cdef [[
typedef struct { void *handler, *data; } supervisord_cleanup;
typedef struct { size_t len; const char *data; } supervisord_str;
typedef struct { uintptr_t hash; supervisord_str key, value; void *lowcase_key, *next; } supervisord_header;
typedef struct { void *data, *read, *write; int fd; } supervisord_connection;
typedef struct { uint32_t signature; supervisord_connection *connection; void **ctx, **main_conf; } supervisord_request;
typedef struct {
    supervisord_str name;
    intptr_t (*handle)(void *request, supervisord_header *header, uintptr_t offset);
} supervisord_handler;

extern volatile uintptr_t supervisord_msec __asm__("ngx_current_msec");
extern uintptr_t supervisord_upstream_index __asm__("ngx_http_upstream_module");
supervisord_cleanup *supervisord_cleanup_add(void *request, size_t size) __asm__("ngx_http_cleanup_add");
uintptr_t supervisord_hash_key(const char *data, size_t len) __asm__("ngx_hash_key");
supervisord_handler *supervisord_hash_find(void *hash, uintptr_t key, const char *name, size_t len)
    __asm__("ngx_hash_find");

typedef struct { int fd; short events, revents; } supervisord_pollfd;
int supervisord_poll(supervisord_pollfd *fds, unsigned long count, int timeout) __asm__("poll");
intptr_t supervisord_mmap(void *at, size_t size, int access, int flags, int file, long offset) __asm__("mmap");
]]
local uintptr, request_pointer = ffi.typeof("uintptr_t"), ffi.typeof("supervisord_request *")
local pollfd = ffi.new("supervisord_pollfd", { events = POLLRDHUP })

-- map returns the address of new memory that child processes share, or nil.
function M.map(size)
    local address = tonumber(C.supervisord_mmap(nil, size, READ_WRITE, SHARED_ANONYMOUS, -1, 0))
    return address ~= -1 and address or nil
end

-- request returns a number that identifies the current request until nginx frees it.
function M.request()
    return tonumber(ffi.cast(uintptr, get_request()))
end

-- is_closed reports whether the client has closed a connection. ngx.on_abort misses that if the socket
-- has unread bytes, such as the close_notify alert of TLS.
function M.is_closed(socket)
    pollfd.fd = socket
    return C.supervisord_poll(pollfd, 1, 0) > 0
end

if ngx.config.nginx_version < FIRST_VERIFIED or ngx.config.nginx_version >= FIRST_UNVERIFIED then
    -- unsupported is the reason that the balancer must not be used, or nil.
    M.unsupported = "the Lua balancer is verified only for nginx 1.18 to 1.31"
    M.now = ngx.now
    function M.on_free() end
    function M.socket()
        return -1
    end
    function M.buffer_response() end
    return M
end

-- now returns the seconds of a monotonic clock that all workers share. It starts far from 0, which records use for "never".
function M.now()
    return tonumber(C.supervisord_msec) / 1000 + LONG_AGO
end

-- on_free makes nginx call a C function when it frees the current request. The result equals nil if memory is short.
function M.on_free(handler, data)
    local cleanup = C.supervisord_cleanup_add(get_request(), 0)
    if cleanup ~= nil then
        cleanup.handler, cleanup.data = handler, data
    end
    return cleanup
end

-- socket returns the file descriptor of the current request's connection.
function M.socket()
    return ffi.cast(request_pointer, get_request()).connection.fd
end

local BUFFERING = "x-accel-buffering"
M.yes = "yes" -- the header points to it, so it must not be collected
local header = ffi.new("supervisord_header", { 1, { #BUFFERING, BUFFERING }, { #M.yes, M.yes } })

-- buffer_response makes nginx buffer the current response, which must come from an instance. Only an
-- X-Accel-Buffering header can do that for one response, so this calls nginx's handler of that header.
function M.buffer_response()
    local request = ffi.cast(request_pointer, get_request())
    local handlers = request.main_conf[C.supervisord_upstream_index]
    local handler = C.supervisord_hash_find(handlers, C.supervisord_hash_key(BUFFERING, #BUFFERING), BUFFERING, #BUFFERING)
    if handler ~= nil then
        handler.handle(request, header, 0)
    end
end

return M

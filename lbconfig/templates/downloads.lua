-- Buffers downloads, so that a slow client does not occupy an instance. Other responses
-- stay unbuffered, because nginx would hold back a stream in its TLS and gzip buffers.
local ffi = require "ffi"
local get_request = require("resty.core.base").get_request
local attempts = require "supervisord_attempts"
local M = {}

-- A smaller response fits in the buffers of nginx and its sockets.
local LARGE = 128 * 1024
-- The size limit of nginx's temporary files. Beyond it, nginx reads nothing from the instance until
-- the client has received the entire file, and the instance's write timeout would cut the download.
local LARGEST = 1024 * 1024 * 1024
-- The structures below are the same in all releases from nginx 1.18 to 1.31. A wrong layout would
-- crash the worker, so compare them with nginx's source before raising this.
local FIRST_UNVERIFIED = 1032000

-- Only an instance's X-Accel-Buffering header can change the buffering of one response, and
-- the Lua module has no function for it. So this calls nginx's handler of that header.
-- These are the leading fields of nginx's public structures, which no build option changes.
ffi.cdef [[
typedef struct { size_t len; const char *data; } supervisord_str;
typedef struct { uintptr_t hash; supervisord_str key, value; void *lowcase_key, *next; } supervisord_header;
typedef struct { uint32_t signature; void *connection, **ctx, **main_conf; } supervisord_request;
typedef struct {
    supervisord_str name;
    intptr_t (*handle)(void *request, supervisord_header *header, uintptr_t offset);
} supervisord_handler;
extern uintptr_t supervisord_upstream_index __asm__("ngx_http_upstream_module");
uintptr_t supervisord_hash_key(const char *data, size_t len) __asm__("ngx_hash_key");
supervisord_handler *supervisord_hash_find(void *hash, uintptr_t key, const char *name, size_t len)
    __asm__("ngx_hash_find");
]]

local NAME, SIGNATURE = "x-accel-buffering", 0x50545448
M.value = "yes" -- the header points to it, so it must not be collected
local header = ffi.new("supervisord_header", { 1, { #NAME, NAME }, { #M.value, M.value } })

local function find_handler()
    assert(ngx.config.nginx_version < FIRST_UNVERIFIED, "this nginx is newer than supervisord supports")
    local request = ffi.cast("supervisord_request *", get_request())
    assert(request.signature == SIGNATURE, "unknown request structure")
    local handlers = request.main_conf[ffi.C.supervisord_upstream_index]
    local found = ffi.C.supervisord_hash_find(handlers, ffi.C.supervisord_hash_key(NAME, #NAME), NAME, #NAME)
    assert(found ~= nil and found.name.len == #NAME, "no handler for " .. NAME)
    return found
end

-- handler is nil before the first download, and false if this nginx has none.
local handler

-- buffer must be called only for a response from an instance.
local function buffer()
    if handler == nil then
        local ok, found = pcall(find_handler)
        handler = ok and found
        if not ok then
            ngx.log(ngx.WARN, "cannot buffer downloads; set buffer_responses: ", found)
        end
    end
    if handler then
        handler.handle(get_request(), header, 0)
    end
end

-- Types that are files even without a length. Streams also use application/octet-stream.
local FILES = {
    ["application/gzip"] = true, ["application/pdf"] = true, ["application/x-tar"] = true,
    ["application/zip"] = true, ["text/csv"] = true,
}

local function media_type()
    return (ngx.var.upstream_http_content_type or ""):match("^[^; ]*"):lower()
end

local function is_download()
    local length = tonumber(ngx.var.upstream_http_content_length)
    if length then
        return length >= LARGE and length <= LARGEST
    end
    local disposition = ngx.var.upstream_http_content_disposition
    return disposition and disposition:sub(1, 10):lower() == "attachment" or FILES[media_type()]
end

-- filter is called with the headers of each response, in place of the server block's filter.
function M.filter()
    attempts.responded()
    if is_download() and not ngx.var.upstream_http_x_accel_buffering and media_type() ~= "text/event-stream" then
        buffer()
    end
end

return M

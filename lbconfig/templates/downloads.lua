-- Buffers downloads, so that a slow client does not occupy an instance. Other responses
-- stay unbuffered, because nginx would hold back a stream in its TLS and gzip buffers.
local attempts = require "supervisord_attempts"
local native = require "supervisord_native"
local M = {}

-- A smaller response fits in the buffers of nginx and its sockets.
local LARGE = 128 * 1024
-- The size limit of nginx's temporary files. Beyond it, nginx reads nothing from the instance until
-- the client has received the entire file, and the instance's write timeout would cut the download.
local LARGEST = 1024 * 1024 * 1024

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
        native.buffer_response()
    end
end

return M

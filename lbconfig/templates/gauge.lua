-- Asks this host's daemon whether a site's instances are full. The daemon measures them on their hosts.
local evidence = require "supervisord_evidence"
local native = require "supervisord_native"
local overload = require "supervisord_overload"
local M = {}

-- The seconds between two queries for a site with late requests, and for one without.
local EVERY, CALM_EVERY = 0.2, 5
-- The milliseconds after which a query is abandoned.
local TIMEOUT = 1000

local REQUEST = "POST /.supervisord/full?service=%s&open=%d&responses=%.3f&work=%.3f&offered=%.3f" ..
    " HTTP/1.0\r\nContent-Length: 0\r\n\r\n"
local RESPONSE = "\r\n\r\nfull=(%l+) responses=([%d.]+) busy=([%d.]+) offered=([%d.]+)\n$"

-- The daemon's address may be nil.
local daemon_host, daemon_port

function M.start(daemon)
    daemon_host, daemon_port = daemon:match("^(.+):(%d+)$")
end

local function query(site)
    local request = string.format(REQUEST, site.name, overload.backlog(site), evidence.rates(site.load.evidence, native.now()))
    local socket = ngx.socket.tcp()
    socket:settimeout(TIMEOUT)
    local ok, err = socket:connect(daemon_host, tonumber(daemon_port))
    if ok then
        ok, err = socket:send(request)
    else
        -- nginx logs each attempt while the daemon is down.
        site.load.asked_at = native.now() + CALM_EVERY
    end
    if ok then
        ok, err = socket:receive("*a")
    end
    socket:close()
    return ok, err
end

local function update(exiting, site)
    if exiting then
        return
    end
    local response, err = query(site)
    local full, responses, busy, offered = (response or ""):match(RESPONSE)
    if full then
        local measurement = { full = full, responses = tonumber(responses), busy = tonumber(busy), offered = tonumber(offered) }
        overload.measured(site.load, native.now(), measurement)
    else
        -- The earlier evidence expires.
        ngx.log(ngx.INFO, "supervisord has not measured ", site.name, ": ", err or "unexpected response")
    end
end

-- is_due reports whether a site needs a measurement, and no worker has just asked for one.
function M.is_due(site, now)
    local q = site.load
    if not daemon_host or now - q.asked_at < EVERY then
        return false
    end
    return now - q.asked_at >= CALM_EVERY or not overload.is_calm(q) or evidence.is_outrun(q.evidence)
end

function M.ask(site, now)
    site.load.asked_at = now
    ngx.timer.at(0, update, site)
end

return M

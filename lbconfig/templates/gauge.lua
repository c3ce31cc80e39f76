-- Sends a site's counts to this host's daemon, which responds with the site's limits on this host.
local native = require "supervisord_native"
local overload = require "supervisord_overload"
local M = {}

-- The seconds between two reports for a site that may have trouble, and for one without.
local EVERY, CALM_EVERY = 0.15, 5
-- The milliseconds after which a query is abandoned.
local TIMEOUT = 1000

local REQUEST = "POST /.supervisord/limits?service=%s HTTP/1.0\r\nContent-Length: %d\r\n\r\n%s"
local RESPONSE = "\r\n\r\nall=(%d+) heavy=(%d+) patience=([%d.]+) trial=(%l+) troubled=(%l+)\n$"

-- The daemon's address may be nil.
local daemon_host, daemon_port

function M.start(daemon)
    daemon_host, daemon_port = daemon:match("^(.+):(%d+)$")
end

local function query(site)
    local report = overload.take_report(site, native.now())
    local socket = ngx.socket.tcp()
    socket:settimeout(TIMEOUT)
    local ok, err = socket:connect(daemon_host, tonumber(daemon_port))
    if ok then
        ok, err = socket:send(string.format(REQUEST, site.name, #report, report))
    elseif not overload.is_limited(site.load, native.now()) then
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
    local all, heavy, patience, trial, troubled = (response or ""):match(RESPONSE)
    if all then
        overload.decided(site.load, native.now(), {
            all = tonumber(all), heavy = tonumber(heavy), patience = tonumber(patience),
            is_trial = trial == "true", is_troubled = troubled == "true",
        })
    else
        -- The earlier limits expire.
        ngx.log(ngx.INFO, "supervisord has no limits for ", site.name, ": ", err or "unexpected response")
    end
end

-- is_due reports whether a site needs a report, and no worker has just sent one.
function M.is_due(site, now, is_urgent)
    local since = now - site.load.asked_at
    return daemon_host and since >= EVERY and (is_urgent or since >= CALM_EVERY or overload.is_troubled(site.load, now))
end

function M.ask(site, now)
    site.load.asked_at = now
    ngx.timer.at(0, update, site)
end

return M

-- Holds the requests of a sleeping site until it has an instance, and counts the requests of
-- the sites that may sleep. The daemon polls the counts, and is notified when a request waits.
--
-- Most requests are held only after the balancer has found no instance. That is free while the
-- site is awake, and covers an upload during which the site fell asleep.
local shared = ngx.shared.supervisord_sleep
local inflight = require "supervisord_inflight"
local native = require "supervisord_native"
local M = {}

-- The limits of held requests, which leave most of nginx's connections to the other sites.
local PER_SITE, PER_HOST = 256, 512
-- The value of $supervisord_missing for a request that must stay in its location. No service
-- has this name.
local IN_PLACE = "-"

-- find returns a service's entry in the latest list. The daemon's address may be nil.
local find, daemon_host, daemon_port
-- released is the entry with which a request left the access phase at the time released_at.
local released, released_at

function M.start(lookup, daemon)
    find, daemon_host, daemon_port = lookup, daemon:match("^(.+):(%d+)$")
end

local function unhex(text)
    return (text:gsub("..", function(digits)
        return string.char(tonumber(digits, 16))
    end))
end

local function add_rule(sleep, kind, value)
    if kind == "limit" then
        sleep.limit = tonumber(value)
        return
    end
    sleep.ignored = sleep.ignored or { path = {}, prefix = {}, agent = {} }
    table.insert(sleep.ignored[kind] or {}, kind == "agent" and value:lower() or value)
end

-- attach reads the sites named "_sleep.MODE.TIMEOUT.HEALTH_PATH.HEALTH_QUERY.NAME" and
-- "_rule.KIND.VALUE.NAME" of a list.
function M.attach(all)
    for entry in pairs(all) do
        local mode, timeout, path, query, name = entry:match("^_sleep%.(%l+)%.(%d+)%.(%x*)%.(%x*)%.(.+)$")
        if name and all[name] then
            all[name].sleep = {
                name = name, mode = mode, timeout = tonumber(timeout) / 1000,
                path = path ~= "" and unhex(path), query = query ~= "" and unhex(query),
                requests = "requests " .. name, waiting = "waiting " .. name,
                -- The time of the first request that has found the site asleep and reported as healthy.
                wanted = "wanted " .. name,
            }
            if mode ~= "healthy" then
                shared:delete(all[name].sleep.wanted)
            end
        end
    end
    for entry in pairs(all) do
        local kind, value, name = entry:match("^_rule%.(%l+)%.(%x+)%.(.+)$")
        if name and all[name] and all[name].sleep then
            add_rule(all[name].sleep, kind, unhex(value))
        end
    end
end

local function is_ignored_path(sleep)
    local uri = ngx.var.uri
    if uri == sleep.path and (not sleep.query or ngx.var.args == sleep.query) then
        return true
    elseif not sleep.ignored then
        return false
    end
    for _, path in ipairs(sleep.ignored.path) do
        if uri == path then
            return true
        end
    end
    for _, prefix in ipairs(sleep.ignored.prefix) do
        if uri:sub(1, #prefix) == prefix then
            return true
        end
    end
    return false
end

local function is_ignored_agent(sleep)
    if not sleep.ignored then
        return false
    end
    local agent = (ngx.var.http_user_agent or ""):lower()
    for _, part in ipairs(sleep.ignored.agent) do
        if agent:find(part, 1, true) then
            return true
        end
    end
    return false
end

-- is_check reports whether the request comes from a monitor or a crawler. An ignored path may
-- also be a page that people visit, such as /login.
local function is_check(sleep)
    if not (is_ignored_path(sleep) and ngx.var.http_sec_fetch_mode ~= "navigate" or is_ignored_agent(sleep)) then
        return false
    end
    local method = ngx.req.get_method()
    return method == "GET" or method == "HEAD"
end

local function count(sleep)
    if not is_check(sleep) then
        shared:incr(sleep.requests, 1, 0)
    end
end

-- admit counts a request for the balancer, and returns the entry to choose an instance from.
function M.admit(site)
    count(site.sleep)
    if #site.servers > 0 then
        return site
    end
    if ngx.var.supervisord_missing ~= IN_PLACE then
        ngx.var.supervisord_missing = site.sleep.name
    elseif released_at == ngx.now() and released.sleep.name == site.sleep.name then
        -- Another worker has just replaced the list, so the instance is still draining.
        return released
    end
    return site
end

local function holds(site)
    local mode = site and site.sleep and #site.servers == 0 and site.sleep.mode
    return mode == "healthy" or mode == "unhealthy"
end

-- crowded reports whether more instances are starting, and the ready ones have no free capacity.
local function crowded(site)
    local limit = site and site.sleep and #site.servers > 0 and site.sleep.limit
    if not limit then
        return false
    end
    for _, s in ipairs(site.servers) do
        if inflight.count(s.counter) < limit then
            return false
        end
    end
    return true
end

-- is_healthy reports whether a sleeping site can be expected to wake. The mode alone is not enough,
-- because it does not change while the daemon is down or has no leader.
local function is_healthy(sleep)
    return sleep.mode == "healthy" and ngx.now() - (shared:get(sleep.wanted) or ngx.now()) < sleep.timeout
end

-- notify makes the daemon poll now. Otherwise it finds the request within a second.
local function notify()
    local socket = ngx.socket.tcp()
    socket:settimeout(200)
    local ok, err = socket:connect(daemon_host, tonumber(daemon_port))
    if ok then
        ok, err = socket:send("POST /.supervisord/wake HTTP/1.0\r\nContent-Length: 0\r\n\r\n")
        socket:close()
    end
    if not ok then
        ngx.log(ngx.WARN, "cannot notify supervisord of a request for a sleeping site: ", err)
    end
end

-- reserve returns the key and the number of a free slot, or nil. Slots expire, because a
-- request that nginx aborts cannot release its slot.
local function reserve(prefix, limit, timeout)
    for n = 1, limit do
        if shared:add(prefix .. n, true, timeout + 1) then
            return prefix .. n, n
        end
    end
end

-- wait holds a request within the limits, and returns the site's latest entry. If watched is set,
-- the location detects clients that hang up.
local function wait(site, watched)
    local sleep, began = site.sleep, ngx.now()
    if sleep.mode == "healthy" then
        shared:add(sleep.wanted, began)
    end
    local site_slot = reserve("slot " .. sleep.name .. " ", PER_SITE, sleep.timeout)
    if not site_slot then
        return site
    end
    local host_slot, position = reserve("slot ", PER_HOST, sleep.timeout)
    if host_slot then
        local function abandon()
            shared:delete(host_slot)
            shared:delete(site_slot)
            return ngx.exit(499)
        end
        if watched then
            ngx.on_abort(abandon)
        end
        -- With a limit, each request may call for another instance.
        local counts = sleep.limit
        while (holds(site) or crowded(site)) and ngx.now() - began < sleep.timeout do
            if (shared:add(sleep.waiting, true, 1) or counts) and daemon_host then
                notify()
            end
            counts = false
            -- Workers cannot signal each other. Polling slows down as the wait and the queue grow.
            ngx.sleep(math.min(0.1, 0.004 + (ngx.now() - began) / 100 + position / 10000))
            if watched and native.is_closed(native.socket()) then
                return abandon()
            end
            site = find(sleep.name)
        end
        shared:delete(host_slot)
    end
    shared:delete(site_slot)
    if not holds(site) then
        shared:delete(sleep.waiting)
        shared:delete(sleep.wanted)
    end
    return site
end

-- await returns a site's entry once it has an instance, or nil if the request cannot wait.
-- It does not return if it responds to a monitor.
local function await(site, watched)
    if holds(site) and not ngx.is_subrequest then
        if not is_check(site.sleep) then
            site = wait(site, watched)
        elseif is_healthy(site.sleep) then
            ngx.status = ngx.HTTP_OK
            ngx.header["Content-Type"], ngx.header["Cache-Control"] = "text/plain", "no-store"
            ngx.header["X-Robots-Tag"] = "noindex"
            ngx.say("asleep")
            return ngx.exit(ngx.HTTP_OK)
        end
    end
    return site and #site.servers > 0 and site or nil
end

-- hold handles nginx's own 502. The suffix is that of the site's named locations.
function M.hold(name, suffix)
    if ngx.var.supervisord_missing == name and await(find(name), true) then
        ngx.var.supervisord_missing = ""
        return ngx.exec("@resume" .. suffix)
    end
    return ngx.exec("@second_502" .. suffix)
end

-- hold_in_place holds a request in the access phase. Another location could not continue a
-- gRPC stream, and would lack the settings of a custom location.
function M.hold_in_place(name)
    ngx.var.supervisord_missing = IN_PLACE
    local site = find(name)
    if site and site.sleep then
        count(site.sleep)
        released = await(site)
        released_at = released and released.sleep and ngx.now()
    end
    -- Any other result would grant access under "satisfy any".
    return ngx.exit(ngx.DECLINED)
end

local function count_held(sleep)
    local held = 0
    for n = 1, PER_SITE do
        held = held + (shared:get("slot " .. sleep.name .. " " .. n) and 1 or 0)
    end
    return held
end

-- report responds with the activity of the sites in a list, as JSON.
function M.report(all)
    local entries = {}
    for name, site in pairs(all) do
        local sleep = site.sleep
        if sleep then
            local open = 0
            for _, s in ipairs(site.servers) do
                open = open + inflight.count(s.counter)
            end
            local waiting = shared:get(sleep.waiting) ~= nil or sleep.mode == "healthy" and shared:get(sleep.wanted) ~= nil
            entries[#entries + 1] = string.format('"%s":{"requests":%d,"open":%d,"waiting":%s,"held":%d,"conflict":%s}',
                name, shared:get(sleep.requests) or 0, open, waiting, waiting and count_held(sleep) or 0, sleep.mode == "conflict")
        end
    end
    ngx.say("{", table.concat(entries, ","), "}")
end

return M

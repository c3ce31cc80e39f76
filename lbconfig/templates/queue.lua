-- Holds the requests that exceed an overloaded site's limit, until an instance has a free slot.
--
-- The oldest request goes first as long as clients wait for their turn. Once they give up, the newest
-- goes first, because each request would otherwise be served just as its client leaves.
--
-- Each worker has its own lines. Workers cannot signal each other, so each polls for free slots.
local semaphore = require "ngx.semaphore"
local avoid = require "supervisord_avoid"
local hangup = require "supervisord_hangup"
local inflight = require "supervisord_inflight"
local limit = require "supervisord_limit"
local now = inflight.now
local M = {}

-- The limits of a worker's held requests. They leave a quarter of its default connections to other uses.
local PER_SITE, PER_WORKER = 2048, 3072
-- The seconds between two looks for free slots.
local POLL = 0.005
-- The number of clients that must give up before the newest request goes first.
local IMPATIENT = 3
-- The seconds by which the order among workers may be off, and for which a worker's claim lasts.
local SLACK, CLAIM = 0.1, 0.05
-- The size of a request body that counts as an upload.
local UPLOAD = 1024 * 1024
-- The seconds after which a held request checks that its worker polls and that its client still waits.
local RECHECK = 1

-- $supervisord_queue is "open" in a location whose requests may be held. It becomes "held ADDRESS",
-- with the address of a bound client's instance, and then "released", "expired" or "unready".

-- find returns a service's entry in the latest list.
local find
-- lines maps a service to a circular list of this worker's held requests. The list's head is no request.
local lines, held, polling = {}, 0, false
-- scheduled_at is the time of the latest attempt to start polling, unless that attempt has succeeded.
local scheduled_at

function M.start(lookup)
    find = lookup
end

local function newest_first(site)
    return site.load.gave_up >= IMPATIENT
end

local function takes_excess(s)
    return avoid.is_free(s) and not s.canary
end

local function emptiest(site, s)
    local least = inflight.count(s.slots)
    for _, other in ipairs(site.members) do
        local depth = inflight.count(other.slots)
        if depth < least and takes_excess(other) then
            s, least = other, depth
        end
    end
    return s
end

-- is_exempt reports whether a request must not wait. An application's call of its own hostname would
-- wait for the slot of the request that makes the call.
local function is_exempt(site)
    local var = ngx.var
    local stream = var.supervisord_upgrade ~= "" or (var.http_accept or ""):find("text/event-stream", 1, true)
    local upload = (tonumber(var.request_length) or 0) >= UPLOAD
    local repeated = (var.upstream_status or ""):find("%d")
    return stream or upload or repeated or ngx.is_subrequest or site.callers[var.remote_addr]
end

-- admit returns the instance for a request for which the balancer has chosen s, or nil if the request must wait.
function M.admit(site, s)
    local most, state = limit.current(site), ngx.var.supervisord_queue
    if not most or state == "" or s.health.avoided then
        return s
    end
    if not site.binds and inflight.count(s.slots) >= most then
        s = emptiest(site, s)
    end
    local has_turn = site.binds or newest_first(site) or inflight.count(site.held) == 0
    if (has_turn and inflight.count(s.slots) < most) or state ~= "open" or is_exempt(site) then
        return s
    end
    ngx.var.supervisord_queue = "held " .. (site.binds and s.address or "")
end

local function leave(entry, outcome)
    if entry.outcome then
        return
    end
    if outcome == "released" and hangup.is_closed(entry.socket) then
        outcome = "abandoned"
    end
    entry.outcome = outcome
    entry.older.newer, entry.newer.older = entry.newer, entry.older
    entry.line.length = entry.line.length - 1
    held = held - 1
    if outcome ~= "released" then
        local q = entry.load
        q.shed = q.shed + 1
        if outcome == "expired" or now() - entry.began > limit.goal(q) then
            q.gave_up = q.gave_up + 1
        end
    end
    entry.wakeup:post(1)
end

-- claims_turn reports whether no other worker has a request that should go before this one.
local function claims_turn(site, entry)
    local q = site.load
    local rank = newest_first(site) and entry.began or -entry.began
    if rank >= q.turn or now() - q.turn_at > CLAIM then
        q.turn, q.turn_at = rank, now()
    end
    return rank >= q.turn - SLACK
end

-- free_slots returns the free slots by address, and the number of those that any request can take.
local function free_slots(site, most)
    local free, shared, all = {}, nil, 0
    for _, s in ipairs(site.members) do
        local n = math.max(0, most - inflight.count(s.slots))
        free[s.address], all = n, all + n
        if takes_excess(s) then
            shared = (shared or 0) + n
        end
    end
    return free, shared or all
end

local function dispatch(name, line)
    local site = find(name)
    if site then
        site.load.held_at, site.load.wait = now(), now() - line.newer.began
    end
    local most = site and #site.servers > 0 and limit.current(site)
    if not most then
        -- After a second attempt without an address, nginx would respond with 502 instead of 503.
        local may_serve = site and (#site.servers > 0 or site.sleep)
        while line.length > 0 do
            leave(line.newer, may_serve and "released" or "unready")
        end
        return
    end
    local free, total = free_slots(site, most)
    local direction = newest_first(site) and "older" or "newer"
    local entry = line[direction]
    while entry ~= line do
        local own = free[entry.address]
        if own then
            if own > 0 then
                free[entry.address] = own - 1
                leave(entry, "released")
            end
        elseif claims_turn(site, entry) and total > 0 then
            total = total - 1
            leave(entry, "released")
        else
            return
        end
        entry = entry[direction]
    end
end

local function poll()
    scheduled_at = nil
    if polling then
        return
    end
    polling = true
    while held > 0 do
        for name, line in pairs(lines) do
            if line.length == 0 then
                lines[name] = nil
            else
                dispatch(name, line)
            end
        end
        ngx.sleep(POLL)
    end
    polling = false
end

-- start_polling may have no effect, because nginx drops a timer if the worker has no free connection.
local function start_polling()
    local pending = scheduled_at and now() - scheduled_at < POLL
    if not polling and not pending then
        scheduled_at = ngx.timer.at(0, poll) and now()
    end
end

local function longest_line()
    local longest
    for _, line in pairs(lines) do
        if not longest or line.length > longest.length then
            longest = line
        end
    end
    return longest
end

local function join(name, site, address)
    local line = lines[name]
    if not line then
        line = { length = 0 }
        line.older, line.newer, lines[name] = line, line, line
    end
    if line.length >= PER_SITE or held >= PER_WORKER then
        leave(longest_line().newer, "expired")
    end
    local entry = { line = line, load = site.load, address = address, began = now(), wakeup = semaphore.new() }
    entry.socket = hangup.socket()
    entry.older, entry.newer = line.older, line
    entry.older.newer, line.older = entry, entry
    line.length = line.length + 1
    held = held + 1
    return entry
end

-- wait holds the current request for up to timeout seconds, and returns the new value of $supervisord_queue.
local function wait(name, address, timeout)
    local site = find(name)
    if not site then
        return "unready"
    end
    local entry, counted = join(name, site, address), inflight.enter(site.held)
    ngx.on_abort(function()
        leave(entry, "abandoned")
        ngx.exit(499)
    end)
    while timeout > 0 and not entry.outcome do
        start_polling()
        entry.wakeup:wait(math.min(timeout, RECHECK))
        timeout = timeout - RECHECK
        if not entry.outcome and hangup.is_closed(entry.socket) then
            leave(entry, "abandoned")
        end
    end
    leave(entry, "expired")
    inflight.leave(counted)
    return entry.outcome
end

-- hold handles nginx's own 502. It returns only if the request is not one that admit has turned away.
-- The suffix is that of the site's named locations.
function M.hold(name, suffix, timeout)
    local address = ngx.var.supervisord_queue:match("^held (.*)$")
    if address then
        local outcome = wait(name, address, timeout)
        if outcome == "abandoned" then
            return ngx.exit(499)
        end
        ngx.var.supervisord_queue = outcome
        return ngx.exec((outcome == "released" and "@resume" or "@second_502") .. suffix)
    end
end

-- report returns the state of a site's queue, as JSON.
function M.report(site)
    local q, count = site.load, inflight.count(site.held)
    return string.format('{"held":%d,"seconds":%.3f,"served":%d,"shed":%d}', count, count > 0 and q.wait or 0, q.responses, q.shed)
end

return M

-- Holds the requests that exceed a site's limits, until an instance has a free slot.
--
-- The oldest request goes first, as it would in the instance. Once the daemon has found that most clients give up,
-- the newest goes first, apart from those whose clients are more patient.
--
-- Each worker has its own lines. Workers cannot signal each other, so each polls for free slots.
local ffi = require "ffi"
local semaphore = require "ngx.semaphore"
local attempts = require "supervisord_attempts"
local avoid = require "supervisord_avoid"
local gauge = require "supervisord_gauge"
local groups = require "supervisord_groups"
local inflight = require "supervisord_inflight"
local native = require "supervisord_native"
local overload = require "supervisord_overload"
local now = native.now
local M = {}

-- The limits of a worker's held requests. They leave a quarter of its default connections to other uses.
local PER_SITE, PER_WORKER = 2048, 3072
-- The seconds between two looks for free slots.
local POLL = 0.005
-- The seconds by which the order among workers may be off, and for which a worker's claim lasts.
local SLACK, CLAIM = 0.1, 0.05
-- The seconds for which the report names a group after its latest request was held.
local NAMED = 10
-- The size of a request body that counts as an upload.
local UPLOAD = 1024 * 1024
-- The seconds after which a held request checks that its worker polls and that its client still waits.
local RECHECK = 1

-- $supervisord_queue is "open" in a location whose requests may be held. It becomes "held KIND ADDRESS",
-- with the kind "heavy" or "other" and the address of a bound client's instance, and then "released", "expired" or "unready".

-- find returns a service's entry in the latest list.
local find
-- lines maps a service to this worker's held requests. A line is the head of a circular list.
local lines, held, polling = {}, 0, false
-- scheduled_at is the time of the latest attempt to start polling, unless that attempt has succeeded.
local scheduled_at
-- request describes the current request to attempts.begin. It is reused.
local request = {}

function M.start(lookup)
    find = lookup
end

-- is_exempt reports whether a request must not wait. An application's call of its own hostname would
-- wait for the slot of the request that makes the call.
local function is_exempt(site)
    local var = ngx.var
    local stream = var.supervisord_upgrade ~= "" or (var.http_accept or ""):find("text/event-stream", 1, true)
    local upload = (tonumber(var.request_length) or 0) >= UPLOAD
    -- nginx lists the hold of a released request as an attempt.
    local repeated = var.supervisord_queue == "open" and select(2, attempts.earlier()):find("%d")
    return var.supervisord_queue == "" or stream or upload or repeated or ngx.is_subrequest or site.callers[var.remote_addr]
end

-- classify returns the description of the current request, which is valid until the next call. It counts the
-- request unless that has been done.
function M.classify(site, is_retry)
    local q, var = site.load, ngx.var
    local is_repeated = is_retry or (now() - q.held_at < RECHECK and var.supervisord_queue == "released")
    local route = groups.route(site.seed, ngx.req.get_method(), var.request_uri, now(), is_repeated)
    local client = groups.client(site.seed, avoid.current_client(), now())
    local is_troubled = overload.is_troubled(q, now())
    if not is_repeated then
        groups.count(q.traffic, route, client, now(), is_troubled)
    end
    request.cause = groups.cause(q.traffic, route, client)
    -- A request that cannot wait must not take the slots of those that can. Finding out is too slow to do it always.
    request.is_counted = (request.cause or overload.is_brief(route)) and not (is_troubled and is_exempt(site))
    if request.is_counted and not is_repeated then
        overload.arrived(q, request.cause)
    end
    request.route, request.waited = route, is_repeated and ngx.now() - ngx.req.start_time() or 0
    return request
end

-- held returns the number of a site's requests that wait in all workers.
function M.held(site)
    return inflight.count(inflight.slots(site.held)) + inflight.count(inflight.heavy_slots(site.held))
end

-- share_of returns the fraction of the limit that an instance may fill with the others' excess.
local function share_of(site, s)
    local stable = site.groups.server
    if not avoid.is_free(s) then
        return 0
    end
    return s.canary and stable.total > 0 and math.min(1, s.weight * #stable.servers / stable.total) or 1
end

-- emptiest returns the instance with the most free slots.
local function emptiest(site, s, most)
    local most_free = most - overload.depth(s)
    for _, other in ipairs(site.members) do
        local share = share_of(site, other)
        local free = share * most - overload.depth(other)
        if share > 0 and free > most_free then
            s, most_free = other, free
        end
    end
    return s
end

-- room_of is overload.room, but the backlog in one instance does not keep an added instance from getting its part.
local function room_of(site)
    local room, heavy_room, most = overload.room(site)
    if site.binds or most == math.huge then
        return room, heavy_room, most
    end
    local excess, spare = 0, 0
    for _, s in ipairs(site.members) do
        local depth = overload.depth(s)
        excess, spare = excess + math.max(0, depth - most), spare + math.max(0, share_of(site, s) * most - depth)
    end
    return math.max(room, math.min(room + excess, spare)), heavy_room, most
end

-- name_cause stores the group of a held request for the report.
local function name_cause(q, cause)
    local name = cause == "client" and ngx.var.remote_addr or ngx.req.get_method() .. " " .. ngx.var.request_uri:match("^[^?]*")
    q.cause_at = now()
    ffi.copy(q.cause, (cause .. " " .. name):sub(1, ffi.sizeof(q.cause) - 1))
end

-- admit returns the instance for a classified request for which the balancer has chosen s, or nil if the request must wait.
function M.admit(site, s, classified)
    local q, state, cause = site.load, ngx.var.supervisord_queue, classified.cause
    if s.health.avoided or not classified.is_counted then
        return s
    end
    local room, heavy_room, most = room_of(site)
    if not site.binds and overload.depth(s) >= most then
        s = emptiest(site, s, most)
    end
    local is_crowded = cause and heavy_room < 1
    local has_turn = q.patience > 0 or (not cause and room == math.huge) or M.held(site) == 0
    local has_slot = (has_turn and room >= 1) or (site.binds and overload.depth(s) < most)
    if (has_slot and not is_crowded) or state ~= "open" then
        return s
    end
    if is_crowded then
        name_cause(q, cause)
    end
    ngx.var.supervisord_queue = (cause and "held heavy " or "held other ") .. (site.binds and s.address or "")
end

local function leave(entry, outcome)
    if entry.outcome then
        return
    end
    if outcome == "released" and native.is_closed(entry.socket) then
        outcome = "abandoned"
    end
    if outcome ~= "released" then
        entry.load.shed = entry.load.shed + 1
    end
    if outcome == "abandoned" then
        overload.dropped(entry.load, entry.is_heavy, now() - entry.began)
    end
    entry.outcome = outcome
    entry.older.newer, entry.newer.older = entry.newer, entry.older
    entry.line.length = entry.line.length - 1
    held = held - 1
    entry.wakeup:post(1)
end

-- claims_turn reports whether no other worker has a request with a higher rank.
local function claims_turn(q, rank)
    if rank >= q.turn or now() - q.turn_at > CLAIM then
        q.turn, q.turn_at = rank, now()
    end
    return rank >= q.turn - SLACK
end

-- release lets the requests of a line take the free slots. A bound client also goes if its own instance has one.
local function release(site, line)
    local q, free = site.load, {}
    local room, heavy_room, most = room_of(site)
    for _, s in ipairs(site.members) do
        free[s.address] = most - overload.depth(s)
    end

    -- offer returns false if no later request can go either.
    local function offer(entry, rank)
        local own = free[entry.address]
        if entry.is_heavy and heavy_room < 1 then
            return true
        elseif own and own >= 1 then
            free[entry.address] = own - 1
        elseif not claims_turn(q, rank) or room < 1 then
            return own ~= nil
        end
        room, heavy_room = room - 1, heavy_room - (entry.is_heavy and 1 or 0)
        leave(entry, "released")
        return true
    end

    local entry = line.newer
    while entry ~= line and now() - entry.began >= q.patience do
        if q.is_trial and q.patience > 0 and not (entry.is_heavy and heavy_room < 1) then
            leave(entry, "released")
        elseif not offer(entry, now() - entry.began) then
            return
        end
        entry = entry.newer
    end
    entry = line.older
    while entry ~= line and now() - entry.began < q.patience and offer(entry, entry.began - now()) do
        entry = entry.older
    end
end

local function release_all(line, outcome)
    while line.length > 0 do
        leave(line.newer, outcome)
    end
end

local function dispatch(name, line)
    local site = find(name)
    if not site or #site.servers == 0 then
        -- After a second attempt without an address, nginx would respond with 502 instead of 503.
        return release_all(line, site and site.sleep and "released" or "unready")
    end
    local q = site.load
    q.held_at, q.wait = now(), now() - line.newer.began
    if gauge.is_due(site, now()) then
        gauge.ask(site, now())
    end
    if overload.is_limited(q, now()) then
        release(site, line)
    else
        release_all(line, "released")
    end
end

local function poll()
    scheduled_at = nil
    if polling then
        return
    end
    polling = true
    while held > 0 do
        -- A client that leaves frees its slot immediately, so the order must change before the slot is taken again.
        attempts.close_abandoned()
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

-- expendable returns the oldest heavy request of a line, which must not push the others out, or else its oldest request.
local function expendable(line)
    local entry = line.newer
    while entry ~= line and not entry.is_heavy do
        entry = entry.newer
    end
    return entry ~= line and entry or line.newer
end

local function join(name, site, is_heavy, address)
    local line = lines[name] or { length = 0 }
    line.older, line.newer = line.older or line, line.newer or line
    lines[name] = line
    if line.length >= PER_SITE or held >= PER_WORKER then
        leave(expendable(longest_line()), "expired")
    end
    local entry = { line = line, load = site.load, is_heavy = is_heavy, address = address, began = now() }
    entry.wakeup, entry.socket = semaphore.new(), native.socket()
    entry.older, entry.newer = line.older, line
    entry.older.newer, line.older = entry, entry
    line.length = line.length + 1
    held = held + 1
    return entry
end

-- wait holds the current request for up to timeout seconds, and returns the new value of $supervisord_queue.
local function wait(name, is_heavy, address, timeout)
    local site = find(name)
    if not site then
        return "unready"
    end
    local entry = join(name, site, is_heavy, address)
    local counted = inflight.enter(is_heavy and inflight.heavy_slots(site.held) or inflight.slots(site.held))
    ngx.on_abort(function()
        leave(entry, "abandoned")
        ngx.exit(499)
    end)
    while timeout > 0 and not entry.outcome do
        start_polling()
        entry.wakeup:wait(math.min(timeout, RECHECK))
        timeout = timeout - RECHECK
        if not entry.outcome and native.is_closed(entry.socket) then
            leave(entry, "abandoned")
        end
    end
    if not entry.outcome then
        overload.dropped(entry.load, is_heavy, now() - entry.began)
        leave(entry, "expired")
    end
    inflight.leave(counted)
    return entry.outcome
end

-- hold handles nginx's own 502. It returns only if the request is not one that admit has turned away.
-- The suffix is that of the site's named locations.
function M.hold(name, suffix, timeout)
    local kind, address = ngx.var.supervisord_queue:match("^held (%l+) (.*)$")
    if kind then
        local outcome = wait(name, kind == "heavy", address, timeout)
        if outcome == "abandoned" then
            return ngx.exit(499)
        end
        ngx.var.supervisord_queue = outcome
        return ngx.exec((outcome == "released" and "@resume" or "@second_502") .. suffix)
    end
end

-- report returns the state of a site's queue, as JSON.
function M.report(site)
    local q, count = site.load, M.held(site)
    local cause = now() - q.cause_at < NAMED and ffi.string(q.cause):gsub('[%c"\\\127-\255]', "?") or ""
    return string.format('{"held":%d,"seconds":%.3f,"served":%d,"shed":%d,"cause":"%s"}',
        count, count > 0 and q.wait or 0, q.responses, q.shed, cause)
end

return M

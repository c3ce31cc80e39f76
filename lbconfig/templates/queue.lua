-- Holds the requests that exceed the limits of overload.lua, until an instance has a free slot.
--
-- The oldest request goes first, as it would in the instance. There are two exceptions:
--   - While a group that has grown keeps sending requests, the other groups go first.
--   - Once most of the longest-waiting clients give up, the newest request goes first, because each request
--     would otherwise be served just as its client leaves.
--
-- Each worker has its own lines. Workers cannot signal each other, so each polls for free slots.
local ffi = require "ffi"
local semaphore = require "ngx.semaphore"
local attempts = require "supervisord_attempts"
local avoid = require "supervisord_avoid"
local evidence = require "supervisord_evidence"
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

-- $supervisord_queue is "open" in a location whose requests may be held. It becomes "held LIST ADDRESS",
-- with the address of a bound client's instance, and then "released", "expired" or "unready".

-- find returns a service's entry in the latest list.
local find
-- lines maps a service to this worker's held requests. They are in two circular lists: "grown" for the groups
-- that have grown, and "others". A list's head is no request.
local lines, held, polling = {}, 0, false
-- scheduled_at is the time of the latest attempt to start polling, unless that attempt has succeeded.
local scheduled_at
-- request describes the current request to attempts.begin. It is reused.
local request = {}

function M.start(lookup)
    find = lookup
end

-- classify returns the description of the current request, which is valid until the next call. It counts the
-- request unless that has been done.
function M.classify(site, is_retry)
    local q, var = site.load, ngx.var
    local route_key = groups.route_key(site.seed, ngx.req.get_method(), var.request_uri)
    local route, client = groups.lookup(route_key, groups.client_key(site.seed, avoid.current_client()), now())
    local was_held = now() - q.held_at < RECHECK and var.supervisord_queue == "released"
    if is_retry or was_held then
        request.cause = groups.cause(q.traffic, route, client)
    else
        request.cause = overload.arrived(site, now(), route, client)
    end
    request.route, request.has_passed = route, was_held
    return request
end

local function newest_first(site)
    return evidence.is_losing(site.load.evidence)
end

local function others_first(site)
    return overload.has_grown_group(site.load, now())
end

-- share_of returns the fraction of the limit that an instance may fill with the others' excess.
local function share_of(site, s)
    local stable = site.groups.server
    if not avoid.is_free(s) then
        return 0
    end
    return s.canary and stable.total > 0 and math.min(1, s.weight * #stable.servers / stable.total) or 1
end

-- occupied returns the slots of an instance that count for a request. One that goes first ignores the groups that have grown.
local function occupied(s, goes_first)
    return goes_first and inflight.count(s.slots) or overload.depth(s)
end

-- emptiest returns the instance with the most free slots.
local function emptiest(site, s, most, goes_first)
    local most_free = most - occupied(s, goes_first)
    for _, other in ipairs(site.members) do
        local share = share_of(site, other)
        local free = share * most - occupied(other, goes_first)
        if share > 0 and free > most_free then
            s, most_free = other, free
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
    local repeated = select(2, attempts.earlier()):find("%d")
    return stream or upload or repeated or ngx.is_subrequest or site.callers[var.remote_addr]
end

-- name_cause stores the group of a held request for the report.
local function name_cause(q, cause)
    local name = cause == "client" and ngx.var.remote_addr or ngx.req.get_method() .. " " .. ngx.var.request_uri:match("^[^?]*")
    q.cause_at = now()
    ffi.copy(q.cause, (cause .. " " .. name):sub(1, ffi.sizeof(q.cause) - 1))
end

-- admit returns the instance for a classified request for which the balancer has chosen s, or nil if the request must wait.
function M.admit(site, s, classified)
    local most, most_grown = overload.limits(site, now())
    local state, cause = ngx.var.supervisord_queue, classified.cause
    local goes_first = not cause and (most == math.huge or others_first(site))
    classified.has_passed = goes_first or newest_first(site)
    if state == "" or s.health.avoided then
        return s
    end
    if not site.binds and occupied(s, goes_first) >= most then
        s = emptiest(site, s, most, goes_first)
    end
    local has_turn = site.binds or classified.has_passed or inflight.count(site.held) == 0
    local has_slot = occupied(s, goes_first) < most and not (cause and overload.level(site, now()) >= most_grown)
    if (has_turn and has_slot) or state ~= "open" or is_exempt(site) then
        return s
    end
    if cause then
        name_cause(site.load, cause)
    end
    ngx.var.supervisord_queue = (cause and "held grown " or "held others ") .. (site.binds and s.address or "")
end

-- first returns the entry of two lists that is next in a direction, or nil if both are at their heads.
local function first(direction, one, other)
    if not one.began or not other.began then
        return one.began and one or other.began and other or nil
    end
    return (one.began <= other.began) == (direction == "newer") and one or other
end

local function oldest(line)
    return first("newer", line.grown.newer, line.others.newer)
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
        if entry.began <= oldest(entry.line).began + SLACK then
            evidence.ended(entry.load.evidence, true)
        end
    end
    entry.outcome = outcome
    entry.older.newer, entry.newer.older = entry.newer, entry.older
    entry.line.length = entry.line.length - 1
    held = held - 1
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
local function free_slots(site, most, goes_first)
    local free, shared, all = {}, nil, 0
    for _, s in ipairs(site.members) do
        local taken, share = occupied(s, goes_first), share_of(site, s)
        free[s.address] = math.max(0, most - taken)
        all = all + free[s.address]
        if share > 0 then
            shared = (shared or 0) + math.max(0, share * most - taken)
        end
    end
    return free, shared or all
end

-- A list without requests.
local NO_LIST = {}
NO_LIST.older, NO_LIST.newer = NO_LIST, NO_LIST

-- release lets the requests of two lists take the slots up to most. Only grown_room of the first list may go.
local function release(site, most, grown_list, grown_room, others_list)
    local goes_first = grown_list == NO_LIST
    local free, total = free_slots(site, most, goes_first)
    local direction = newest_first(site) and "older" or "newer"
    local grown, other = grown_list[direction], others_list[direction]
    while true do
        local entry = first(direction, grown_room > 0 and grown or NO_LIST, other)
        local own = entry and free[entry.address]
        if not entry or not (own or ((goes_first or claims_turn(site, entry)) and total >= 1)) then
            return
        elseif not own then
            total = total - 1
            leave(entry, "released")
        elseif own > 0 then
            free[entry.address] = own - 1
            leave(entry, "released")
        end
        if entry == other then
            other = other[direction]
        else
            grown, grown_room = grown[direction], grown_room - (entry.outcome and 1 or 0)
        end
    end
end

local function release_all(line, outcome)
    while line.length > 0 do
        leave(oldest(line), outcome)
    end
end

local function dispatch(name, line)
    local site = find(name)
    if not site or #site.servers == 0 then
        -- After a second attempt without an address, nginx would respond with 502 instead of 503.
        return release_all(line, site and site.sleep and "released" or "unready")
    end
    local q = site.load
    q.held_at, q.wait = now(), now() - oldest(line).began
    while line.others.newer.began and overload.must_release(q, now() - line.others.newer.began) do
        leave(line.others.newer, "released")
    end
    q.grown_held_at = line.grown.newer.began and now() or q.grown_held_at
    local most, most_grown = overload.limits(site, now())
    if not overload.is_limited(q) then
        release_all(line, "released")
    elseif line.others.newer.began and others_first(site) then
        release(site, most, NO_LIST, 0, line.others)
    else
        release(site, most, line.grown, most_grown - overload.level(site, now()), line.others)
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

local function new_list()
    local head = {}
    head.older, head.newer = head, head
    return head
end

local function join(name, site, list, address)
    local line = lines[name] or { length = 0, grown = new_list(), others = new_list() }
    lines[name] = line
    if line.length >= PER_SITE or held >= PER_WORKER then
        -- A group that has grown must not push the others out.
        local longest = longest_line()
        leave(longest.grown.newer.began and longest.grown.newer or longest.others.newer, "expired")
    end
    local entry = { line = line, load = site.load, address = address, began = now(), wakeup = semaphore.new() }
    local head = line[list]
    entry.socket = native.socket()
    entry.older, entry.newer = head.older, head
    entry.older.newer, head.older = entry, entry
    line.length = line.length + 1
    held = held + 1
    return entry
end

-- wait holds the current request for up to timeout seconds, and returns the new value of $supervisord_queue.
local function wait(name, list, address, timeout)
    local site = find(name)
    if not site then
        return "unready"
    end
    local entry, counted = join(name, site, list, address), inflight.enter(site.held)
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
    leave(entry, "expired")
    inflight.leave(counted)
    return entry.outcome
end

-- hold handles nginx's own 502. It returns only if the request is not one that admit has turned away.
-- The suffix is that of the site's named locations.
function M.hold(name, suffix, timeout)
    local list, address = ngx.var.supervisord_queue:match("^held (%l+) (.*)$")
    if list then
        local outcome = wait(name, list, address, timeout)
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
    local cause = now() - q.cause_at < NAMED and ffi.string(q.cause):gsub('[%c"\\\127-\255]', "?") or ""
    return string.format('{"held":%d,"seconds":%.3f,"served":%d,"shed":%d,"cause":"%s"}',
        count, count > 0 and q.wait or 0, q.responses, q.shed, cause)
end

return M

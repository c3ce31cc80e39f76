-- Follows each of this worker's attempts from the choice of an instance to the response's headers.
-- The body does not count, so a stream or a WebSocket is as quick as its headers.
--
-- A request whose client leaves gets no headers. nginx marks its attempt when it frees the request,
-- and a timer finds the mark. A log phase would cost every request as much as the balancer does.
local ffi = require "ffi"
local avoid = require "supervisord_avoid"
local gauge = require "supervisord_gauge"
local inflight = require "supervisord_inflight"
local native = require "supervisord_native"
local overload = require "supervisord_overload"
local substitutes = require "supervisord_substitutes"
local now = native.now
local M = {}

-- The seconds between two looks at the open attempts.
local SWEEP = 0.2

-- time(2) serves as the cleanup handler, because it stores a number other than 0 at its only argument.
ffi.cdef [[long supervisord_time(void *at) __asm__("time");]]
local mark = ffi.cast("void *", ffi.C.supervisord_time)

-- open lists the attempts without a response, and by_request maps a request's address to its attempt.
-- Closed attempts stay in the list behind count, for reuse.
local open, count, by_request = {}, 0, {}
-- due is the time of the next sweep, or 0. A flag would not do, because nginx drops timers if it lacks connections.
local due = 0

local function is_abandoned(attempt)
    return attempt.freed[0] ~= 0
end

local function free_slot(attempt)
    if attempt.has_slot then
        attempt.has_slot = false
        inflight.leave(attempt.cleanup[1])
    end
end

local function close(attempt)
    if not is_abandoned(attempt) then
        free_slot(attempt)
        attempt.cleanup[0].handler = nil
    end
    if by_request[attempt.request] == attempt then
        by_request[attempt.request] = nil
    end
    local last = open[count]
    open[attempt.at], open[count] = last, attempt
    last.at = attempt.at
    count = count - 1
    attempt.site, attempt.instance = false, false
end

-- close_abandoned closes the attempts whose clients have left.
function M.close_abandoned()
    for n = count, 1, -1 do
        local attempt = open[n]
        if is_abandoned(attempt) then
            avoid.unanswered(attempt, true)
            overload.abandoned(attempt, now())
            close(attempt)
        end
    end
end

local function sweep(exiting)
    if not exiting and now() < due - SWEEP / 2 then
        return -- this timer was late and has been replaced
    end
    M.close_abandoned()
    for n = count, 1, -1 do
        local attempt = open[n]
        avoid.unanswered(attempt, false)
        if attempt.has_slot then
            local is_overtaken, is_notable = overload.unanswered(attempt, now())
            if attempt.site.load.asked_at > 0 and gauge.is_due(attempt.site, now(), is_notable) then
                gauge.ask(attempt.site, now())
            end
            if exiting or is_overtaken then
                free_slot(attempt)
            end
        end
    end
    due = 0
    if count > 0 and not exiting and ngx.timer.at(SWEEP, sweep) then
        due = now() + SWEEP
    end
end

-- begin records that the current request is sent to an instance. client and checks are from avoid.steer,
-- and request is from queue.classify.
function M.begin(site, instance, request, client, checks)
    local attempt = open[count + 1]
    if not attempt then
        attempt = { freed = ffi.new("int64_t[1]"), cleanup = ffi.new("supervisord_cleanup *[2]") }
        open[count + 1] = attempt
    end
    local cleanup = native.on_free(mark, attempt.freed)
    if cleanup == nil then
        return
    end
    count = count + 1
    attempt.at = count
    attempt.freed[0] = 0
    attempt.cleanup[0] = cleanup
    attempt.is_counted, attempt.has_slot = request.is_counted, request.is_counted
    if attempt.has_slot then
        attempt.cleanup[1] = inflight.enter(request.cause and instance.heavy_slots or instance.slots)
    end
    attempt.request = native.request()
    attempt.site, attempt.instance = site, instance
    attempt.client, attempt.checks = client or false, checks or false
    attempt.route, attempt.cause, attempt.waited = request.route, request.cause, request.waited
    attempt.began = now()
    attempt.late, attempt.is_judged = false, false
    -- A site whose requests cannot wait is never reported.
    if gauge.is_due(site, attempt.began) and ngx.var.supervisord_queue ~= "" then
        gauge.ask(site, attempt.began)
    end
    by_request[attempt.request] = attempt
    if now() > due + 1 and ngx.timer.at(SWEEP, sweep) then
        due = now() + SWEEP
    end
end

local function current()
    local attempt = by_request[native.request()]
    -- nginx reuses the address of a freed request.
    return attempt and not is_abandoned(attempt) and attempt
end

local function finish(attempt, status)
    local q = attempt.site.load
    q.responses, q.errors = q.responses + 1, q.errors + (status >= 500 and 1 or 0)
    avoid.answered(attempt, status)
    if status == ngx.HTTP_GATEWAY_TIMEOUT then
        overload.abandoned(attempt, now())
    else
        -- Matching the path is too slow to do it always.
        local may_bypass = status >= 500 or (overload.is_troubled(q, now()) and ngx.var.supervisord_asset == "1")
        overload.answered(attempt, now(), may_bypass)
    end
    close(attempt)
end

-- responded is called with the headers of each response.
function M.responded()
    local attempt = current()
    if attempt then
        local site, instance = attempt.site, attempt.instance
        finish(attempt, ngx.status)
        if site.definitions then
            substitutes.reject(site, instance)
        end
    end
end

-- earlier returns nginx's lists of the addresses and statuses of the current request's attempts. It omits
-- the daemon's file server, which a request may have passed on its way to the application.
function M.earlier()
    local addresses, statuses = ngx.var.upstream_addr or "", ngx.var.upstream_status or ""
    while addresses:sub(1, 5) == "unix:" do
        addresses, statuses = addresses:match(" : (.*)") or "", statuses:match(" : (.*)") or ""
    end
    return addresses, statuses
end

-- retried ends the current request's earlier attempt, if there is one.
function M.retried()
    local attempt = current()
    if attempt then
        finish(attempt, tonumber((ngx.var.upstream_status or ""):match("(%d+)%D*$")) or ngx.HTTP_BAD_GATEWAY)
    end
end

return M

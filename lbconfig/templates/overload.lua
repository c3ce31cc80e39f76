-- Counts a site's requests for the daemon, and stores the limits that the daemon has decided on.
-- internal/decide/overload has the rule, and explains the counts.
--
-- Workers update the records without a lock, because a lost update only miscounts a request.
local ffi = require "ffi"
local groups = require "supervisord_groups"
local inflight = require "supervisord_inflight"
local M = {}

-- A route's goal is GOAL_FACTOR times its usual latency plus GOAL_EXCESS seconds.
local GOAL_FACTOR, GOAL_EXCESS = 1.5, 0.3
-- The number of a route's first responses whose mean is its usual latency, and the seconds over which it then adapts.
local FIRST_RESPONSES, LATENCY_MEMORY = 16, 600
-- A request is a long poll once its instance has responded to one that it got this many seconds later, or
-- if its route usually takes that long.
local OVERTAKEN = 2
-- The seconds after which the daemon's decision expires.
local VALID = 3

local COUNTS = { "arrived", "answered", "left", "dropped", "patience", "timely", "late", "timed", "took", "usual" }

-- Workers from before a reload share the records, so a new layout needs a new name in M.start.
ffi.cdef("typedef struct { double " .. table.concat(COUNTS, ", ") .. "; } supervisord_counts;")
ffi.cdef [[
typedef struct {
    supervisord_group traffic;
    supervisord_counts heavy, others;
    double counted_from;
    double limit, heavy_limit, patience, troubled_until;
    bool is_trial;
    /* These belong to other modules. */
    double responses, errors, asked_at, held_at, cause_at, wait, shed, turn, turn_at;
    char cause[128];
} supervisord_load;
]]
local records

function M.start()
    groups.start()
    records = ffi.cast("supervisord_load *", inflight.map("load 5", ffi.sizeof("supervisord_load")))
end

function M.record(name)
    return records + inflight.index("site " .. name)
end

-- decided stores the daemon's decision.
function M.decided(q, now, limits)
    q.limit, q.heavy_limit, q.patience, q.is_trial = limits.all, limits.heavy, limits.patience, limits.is_trial
    q.troubled_until = limits.is_troubled and now + VALID or 0
end

function M.is_troubled(q, now)
    return now < q.troubled_until
end

function M.is_limited(q, now)
    return now < q.troubled_until and q.limit + q.heavy_limit > 0
end

function M.is_crowded(q, now)
    return now < q.troubled_until and q.heavy_limit > 0
end

-- depth returns the number of requests that have a slot of an instance.
function M.depth(s)
    return inflight.count(s.slots) + inflight.count(s.heavy_slots)
end

-- open counts one kind of slots in the instances that are in service.
local function open(site, slots)
    local sum = 0
    for _, s in ipairs(site.members) do
        sum = sum + (s.health.avoided and 0 or inflight.count(s[slots]))
    end
    return sum
end

local function in_service(site)
    local count = 0
    for _, s in ipairs(site.servers) do
        count = count + (s.health.avoided and 0 or 1)
    end
    return math.max(1, count)
end

-- room returns the number of further requests that a limited site's instances may get, and that of further heavy
-- ones. The third result is an instance's part of the limit. Each may be infinite.
function M.room(site)
    local q, heavy = site.load, open(site, "heavy_slots")
    local limit, heavy_limit = q.limit > 0 and q.limit or math.huge, q.heavy_limit > 0 and q.heavy_limit or math.huge
    return limit - heavy - open(site, "slots"), heavy_limit - heavy, math.ceil(limit / in_service(site))
end

local function counts_of(q, cause)
    return cause and q.heavy or q.others
end

-- is_brief reports whether a route's requests wait for their turn in an instance. A long poll does not, and
-- a route without a response may be one.
function M.is_brief(route)
    return route.responses > 0 and route.latency < OVERTAKEN
end

function M.arrived(q, cause)
    local counts = counts_of(q, cause)
    counts.arrived = counts.arrived + 1
end

-- dropped counts a held request whose client has given up after some seconds.
function M.dropped(q, cause, seconds)
    local counts = counts_of(q, cause)
    counts.dropped, counts.patience = counts.dropped + 1, counts.patience + seconds
end

local function goal_of(route)
    return GOAL_FACTOR * route.latency + GOAL_EXCESS
end

-- is_witness reports whether an attempt's latency says something about its instance.
local function is_witness(attempt)
    return attempt.has_slot and attempt.route.responses > 0
end

local function judge(attempt, counts, is_late)
    if not attempt.is_judged then
        attempt.is_judged = true
        counts.late, counts.timely = counts.late + (is_late and 1 or 0), counts.timely + (is_late and 0 or 1)
    end
end

local function time(attempt, counts, took)
    counts.timed, counts.took, counts.usual = counts.timed + 1, counts.took + took, counts.usual + attempt.route.latency
end

-- learn updates a route's usual latency, which must not absorb a queue.
local function learn(q, route, now, took)
    if route.responses == 0 or not M.is_limited(q, now) then
        local is_new = route.responses < FIRST_RESPONSES
        route.responses = route.responses + 1
        local memory = math.max(FIRST_RESPONSES, LATENCY_MEMORY * groups.rate(route))
        took = is_new and took or math.min(took, goal_of(route))
        route.latency = route.latency + (took - route.latency) / math.min(route.responses, memory)
    end
end

-- answered records the response to an attempt. may_bypass is set for an error or a file, which shows
-- nothing by being quick, because it may have bypassed the instance's queue.
function M.answered(attempt, now, may_bypass)
    local q, took = attempt.site.load, now - attempt.began
    local counts, is_late = counts_of(q, attempt.cause), took > goal_of(attempt.route)
    counts.answered = counts.answered + (attempt.is_counted and 1 or 0)
    if is_late or not may_bypass then
        attempt.instance.answered_began = math.max(attempt.instance.answered_began or 0, attempt.began)
        if is_witness(attempt) then
            judge(attempt, counts, is_late)
            time(attempt, counts, took)
        end
        learn(q, attempt.route, now, took)
    end
end

-- abandoned records that the client of an attempt has given up, or that nginx has.
function M.abandoned(attempt, now)
    local counts, took = counts_of(attempt.site.load, attempt.cause), now - attempt.began
    if attempt.has_slot then
        counts.left, counts.patience = counts.left + 1, counts.patience + attempt.waited + took
    end
    if attempt.is_judged and is_witness(attempt) then
        time(attempt, counts, took)
    end
end

-- unanswered looks at an open attempt that has a slot. The first result is set if the attempt should free the
-- slot, because it waits for something other than its turn. The second is set if the daemon should hear of it.
function M.unanswered(attempt, now)
    local age = now - attempt.began
    if not attempt.cause and (attempt.instance.answered_began or 0) > attempt.began + OVERTAKEN then
        return true, false
    elseif is_witness(attempt) and age > goal_of(attempt.route) then
        judge(attempt, counts_of(attempt.site.load, attempt.cause), true)
    end
    return false, attempt.cause or attempt.is_judged
end

local function take_counts(counts, open_now, held)
    local fields = { string.format('"open":%d,"held":%d', open_now, inflight.count(held)) }
    for n, name in ipairs(COUNTS) do
        fields[n + 1], counts[name] = string.format('"%s":%.6g', name, counts[name]), 0
    end
    return table.concat(fields, ",")
end

-- take_report returns a site's counts as JSON, and starts them again.
function M.take_report(site, now)
    local q = site.load
    local is_troubled = M.is_troubled(q, now)
    local seconds = q.counted_from > 0 and now - q.counted_from or 0
    q.counted_from = now
    return string.format('{"seconds":%.3f,"instances":%d,"limits_all":%s,"limits_heavy":%s,"heavy":{%s},"others":{%s}}',
        seconds, in_service(site), is_troubled and q.limit > 0, M.is_crowded(q, now),
        take_counts(q.heavy, open(site, "heavy_slots"), inflight.heavy_slots(site.held)),
        take_counts(q.others, open(site, "slots"), inflight.slots(site.held)))
end

return M

-- Follows a site's requests, and decides which of them must wait in nginx.
--
-- Each route has a goal for its latency. While most requests miss their goals, two limits can start:
--   - If evidence.lua finds the site full, limit.lua limits all requests of each instance.
--   - If a slow route has grown, crowd.lua limits the groups that have grown (see groups.lua).
--
-- These modules take the time as an argument, and call nothing in nginx. Workers update the records without a
-- lock, because a lost update only delays a decision. testdata/sim plays them against a plain nginx.
local ffi = require "ffi"
local crowd = require "supervisord_crowd"
local evidence = require "supervisord_evidence"
local groups = require "supervisord_groups"
local inflight = require "supervisord_inflight"
local limit = require "supervisord_limit"
local M = {}

-- A route's goal is GOAL_FACTOR times its usual latency plus GOAL_EXCESS seconds. With only QUICK_EXCESS
-- seconds, a request has hardly waited.
local GOAL_FACTOR, GOAL_EXCESS, QUICK_EXCESS = 1.5, 0.5, 0.15
-- The number of a route's first responses whose mean is its usual latency, and the seconds over which it then adapts.
local FIRST_RESPONSES, LATENCY_MEMORY = 16, 600
-- The fractions of late requests that count as all, most and so on, and the number of requests in them.
local ALL, MOST, HALF, SOME, NONE, LATE_MEMORY = 0.95, 0.75, 0.5, 0.125, 0.01, 4
-- The fraction that counts as all over a larger number of requests.
local NEARLY_ALL, LATELY_MEMORY = 0.85, 32
-- The seconds for which a kind of request counts as present after the latest one.
local PRESENT = 3
-- A request is a long poll once its instance has responded to one that it got this many seconds later.
local OVERTAKEN = 2
-- While clients wait, the limit and the goals grow by their size with each WAIT_SCALE seconds of that wait, up
-- to MOST_LEEWAY times. The host whose requests wait longest thus gets more slots.
local WAIT_SCALE, MOST_LEEWAY = 6, 3
-- The limit ends after these seconds without the end of a request, or without a held request.
local SILENT, CALM = 3, 5
-- The seconds after a useless limit in which only stronger evidence starts another.
local DISTRUST = 60
-- The seconds after a held request during which a limit counts as binding.
local BINDING = 1

-- Workers from before a reload share the records, so a new layout needs a new name in M.start.
ffi.cdef [[
typedef struct {
    supervisord_group traffic;
    supervisord_evidence evidence;
    supervisord_limit limit;
    supervisord_crowd crowd;
    double late, others_late;   /* the fractions of late requests: of all, and of the groups that have not grown */
    double late_lately;         /* the first of these over more requests */
    double others_at, grown_at; /* the times of the latest request of each kind */
    double reason, first_backlog, limited_at, ended_at, answered_at;
    double in_time_at, useless_at;
    double usual_work;          /* the mean usual latency of the groups that have not grown */
    bool has_ghosts;            /* the instances still work on requests whose clients have left */
    /* These belong to other modules. */
    double responses, errors, asked_at, held_at, grown_held_at, cause_at, wait, shed, turn, turn_at;
    char cause[128];
} supervisord_load;
]]
local records

function M.start()
    groups.start()
    records = ffi.cast("supervisord_load *", inflight.map("load 4", ffi.sizeof("supervisord_load")))
end

function M.record(name)
    return records + inflight.index("site " .. name)
end

-- depth returns the number of requests that have a slot of an instance.
function M.depth(s)
    return inflight.count(s.slots) + inflight.count(s.grown_slots)
end

function M.is_limited(q)
    return q.limit.value > 0 or q.crowd.limit > 0
end

function M.is_calm(q)
    return q.late < SOME and not M.is_limited(q)
end

-- has_grown_group reports whether a group that has grown is sending requests.
function M.has_grown_group(q, now)
    return now - q.grown_at < PRESENT
end

-- level returns the number of slots that the groups that have grown have in a site, or 0 if there is no such group.
function M.level(site, now)
    local sum = 0
    if M.has_grown_group(site.load, now) or M.is_limited(site.load) then
        for _, s in ipairs(site.members) do
            sum = sum + inflight.count(s.grown_slots)
        end
    end
    return sum
end

local function goal_of(attempt)
    return GOAL_FACTOR * attempt.route.latency + GOAL_EXCESS
end

local function others_are_in_time(q, now)
    return now - q.others_at < PRESENT and q.others_late < HALF
end

local function leeway(q)
    if not q.limit.has_worked or evidence.is_losing(q.evidence) or q.crowd.limit > 0 then
        return 1
    end
    return math.min(MOST_LEEWAY, 1 + q.wait / WAIT_SCALE)
end

-- backlog returns the number of requests that have a slot of any instance.
function M.backlog(site)
    local sum = 0
    for _, s in ipairs(site.members) do
        sum = sum + M.depth(s)
    end
    return sum
end

local function in_service(site)
    local count = 0
    for _, s in ipairs(site.servers) do
        count = count + (s.health.avoided and 0 or 1)
    end
    return count
end

local function start_limit(attempt, now, reason)
    local q = attempt.site.load
    q.reason, q.first_backlog = reason, M.backlog(attempt.site)
    q.limited_at, q.ended_at, q.held_at = now, now, now
    evidence.limited(q.evidence)
    local throughput = evidence.throughput(q.evidence, now, #attempt.site.members)
    limit.start(q.limit, now, throughput, goal_of(attempt))
end

local function end_limit(q, now, was_useless)
    q.limit.value, q.evidence.leaving = 0, 0
    q.has_ghosts, q.useless_at = false, was_useless and now or q.useless_at
end

local function average_late(fraction, is_late, memory)
    -- The addend prevents denormal numbers, which are slow.
    return fraction + ((is_late and 1 or 1e-12) - fraction) / memory
end

-- are_all_late reports whether hardly any request passes. A slow dependency with a wide spread lets many pass.
local function are_all_late(q, now)
    return q.late_lately > NEARLY_ALL or (q.late > ALL and now - q.in_time_at > GOAL_EXCESS)
end

local function judge_other(attempt, now, is_late)
    local q = attempt.site.load
    q.usual_work = q.usual_work + (attempt.route.latency - q.usual_work) / FIRST_RESPONSES
    q.others_late, q.others_at = average_late(q.others_late, is_late, LATE_MEMORY), now
    if is_late then
        q.grown_held_at = q.crowd.limit == 0 and now or q.grown_held_at
        crowd.late(q.crowd, now, attempt.level, q.others_late > HALF)
    elseif q.others_late < NONE then
        q.crowd.was_useless = false
    end
end

-- find_evidence returns the evidence that a site is full, or nil. A useless limit is not tried again for the same delay.
local function find_evidence(site, now)
    local q = site.load
    local reason = evidence.find(q.evidence, now)
    if now - q.useless_at <= DISTRUST then
        local is_repeated = reason == evidence.LOSS and q.reason == evidence.LOSS
        return not is_repeated and reason or nil
    elseif not reason and are_all_late(q, now) then
        return evidence.find_in_surge(q.evidence, now, groups.rate(q.traffic), in_service(site))
    end
    return reason
end

-- judge records whether a request was late.
local function judge(attempt, now, is_late)
    local q = attempt.site.load
    attempt.is_judged = true
    q.late, q.in_time_at = average_late(q.late, is_late, LATE_MEMORY), is_late and q.in_time_at or now
    q.late_lately = average_late(q.late_lately, is_late, LATELY_MEMORY)
    if q.late < NONE and q.limit.value == 0 then
        evidence.calmed(q.evidence)
    end
    if not attempt.cause then
        judge_other(attempt, now, is_late)
    end
    if is_late and q.late > MOST and q.limit.value == 0 and not others_are_in_time(q, now) then
        local reason = find_evidence(attempt.site, now)
        if reason then
            start_limit(attempt, now, reason)
        end
    end
end

local function ratio_of(attempt, now)
    return (now - attempt.began) / (goal_of(attempt) * attempt.leeway)
end

-- end_in_round passes a request of a round to the limit. It counts only if it is a witness of the delay.
local function end_in_round(attempt, now, is_witness)
    local q, round = attempt.site.load, attempt.round
    if not round or q.limit.value == 0 then
        return
    end
    attempt.round = false
    local ratio = ratio_of(attempt, now)
    local is_late_alone = attempt.cause and ratio > 1 and others_are_in_time(q, now)
    local counts = is_witness and not is_late_alone
    local result = limit.record(q.limit, now, #attempt.site.members, round, attempt.depth / attempt.leeway, counts and ratio or nil)
    -- Clients that leave cost throughput too, unless the limit has no other evidence than those.
    local has_other_cause = q.reason ~= evidence.LOSS and evidence.is_losing(q.evidence)
    local is_costly = result == "missed" and evidence.has_lost_throughput(q.evidence) and not has_other_cause
    local is_useless = result == "useless" or is_costly
    if is_useless and not evidence.is_queued(q.evidence, now) then
        end_limit(q, now, true)
    end
end

-- learn updates a route's usual latency. It must not absorb a queue, so it pauses while requests are late,
-- unless the other requests show that there is none.
local function learn(attempt, took)
    local q, route = attempt.site.load, attempt.route
    route.responses = route.responses + 1
    local is_new = route.responses <= FIRST_RESPONSES
    local memory = math.max(FIRST_RESPONSES, LATENCY_MEMORY * groups.rate(route))
    if attempt.cause == "route" and q.others_late < SOME and not M.is_limited(q) then
        memory = FIRST_RESPONSES
    elseif route.responses > 1 and (q.late > (is_new and MOST or SOME) or M.is_limited(q)) then
        return
    elseif not is_new then
        took = math.min(took, goal_of(attempt))
    end
    route.latency = route.latency + (took - route.latency) / math.min(route.responses, memory)
end

-- work_of returns the seconds for which a request usually needs a worker. A route that has grown may spend
-- its time waiting for something else, so it counts at most as much as the others.
local function work_of(q, route, cause)
    return (cause == "route" or route.is_slow) and math.min(route.latency, q.usual_work) or route.latency
end

-- arrived counts a new request, and returns the result of groups.cause.
function M.arrived(site, now, route, client)
    local q = site.load
    local is_calm = M.is_calm(q)
    groups.count(q.traffic, route, client, now, not is_calm)
    local cause = groups.cause(q.traffic, route, client)
    q.grown_at = cause and now or q.grown_at
    evidence.arrived(q.evidence, now, work_of(q, route, cause), 1 / #site.servers, is_calm)
    crowd.arrived(q.crowd, now, route, cause)
    return cause
end

-- sent records an attempt that has taken a slot. It has the fields site, instance, began, route and cause.
-- has_passed is set if it may have gone before requests that wait.
function M.sent(attempt)
    local site = attempt.site
    local q = site.load
    attempt.is_judged, attempt.round, attempt.level = false, false, M.level(site, attempt.began)
    if q.limit.value > 0 and not q.has_ghosts and attempt.route.responses > 0 then
        attempt.depth, attempt.leeway = M.depth(attempt.instance), leeway(q)
        attempt.round = limit.join(q.limit, attempt.began, #site.members, goal_of(attempt) * attempt.leeway) or false
    end
end

local function is_unlimited(attempt)
    local q = attempt.site.load
    return q.limit.value == 0 or attempt.began <= q.limited_at
end

local function inform_crowd(attempt, now, is_late)
    local c = attempt.site.load.crowd
    if is_late then
        crowd.answered_late(c, now, attempt.began, attempt.level)
    else
        local is_quick = now - attempt.began < GOAL_FACTOR * attempt.route.latency + QUICK_EXCESS
        crowd.in_time(c, now, attempt.began, attempt.level, is_quick, attempt.site.load.others_late > HALF)
    end
end

-- answered records the response to an attempt. may_bypass is set for an error or a file, which shows
-- nothing by being quick, because it may have bypassed the instance's queue.
function M.answered(attempt, now, may_bypass)
    local q, route, took = attempt.site.load, attempt.route, now - attempt.began
    local is_late = took > goal_of(attempt)
    q.ended_at = now
    if may_bypass and not is_late then
        return end_in_round(attempt, now, false)
    end
    q.answered_at = now
    -- If most clients leave, the few responses are no fair sample of the backlog.
    if q.limit.value > 0 and q.reason ~= evidence.LOSS and is_unlimited(attempt) and not attempt.cause then
        limit.drained(q.limit, took / goal_of(attempt))
    end
    attempt.instance.answered_began = math.max(attempt.instance.answered_began or 0, attempt.began)
    evidence.answered(q.evidence, now, work_of(q, route, attempt.cause), is_late and route.responses > 0)
    -- A crawler that waits longer than the visitors must not hide that they leave.
    if not attempt.has_passed and not (attempt.cause and is_unlimited(attempt)) then
        evidence.ended(q.evidence, false)
    end
    if route.responses > 0 and attempt.has_slot then
        if not attempt.is_judged then
            judge(attempt, now, is_late)
        end
        if not attempt.cause and not route.is_slow then
            inform_crowd(attempt, now, is_late)
        end
    end
    end_in_round(attempt, now, true)
    -- Workers take requests in order, so the ghosts are gone once a later request is answered.
    if q.has_ghosts and not is_unlimited(attempt) then
        q.has_ghosts = false
        limit.restart_round(q.limit, now)
        -- The throughput that the ghosts have cost is no fault of the limit.
        evidence.limited(q.evidence)
    end
    learn(attempt, took)
end

-- abandoned records that the client of an attempt has given up, or that nginx has.
function M.abandoned(attempt, now)
    local q = attempt.site.load
    q.ended_at = now
    if attempt.cause then
        crowd.abandoned(q.crowd)
    end
    if not attempt.has_passed then
        evidence.ended(q.evidence, true)
    end
    if is_unlimited(attempt) then
        if not attempt.cause and not attempt.has_passed then
            evidence.left(q.evidence, now - attempt.began)
        end
        q.has_ghosts = q.limit.value > 0 and (q.has_ghosts or attempt.is_judged)
    elseif q.limit.has_worked and not attempt.has_passed and evidence.is_losing(q.evidence) then
        -- The clients of the oldest held requests leave just after their release.
        q.has_ghosts = true
    end
    end_in_round(attempt, now, attempt.is_judged)
end

-- may_hang reports whether a late attempt may never end. It would then keep out the requests that could overtake it.
local function may_hang(attempt, now)
    local q = attempt.site.load
    local is_silent = now - math.max(attempt.began, q.answered_at) > SILENT + goal_of(attempt)
    return q.limit.value > 0 and is_silent and not evidence.is_queued(q.evidence, now)
end

-- unanswered looks at an open attempt that has a slot. It returns true if the attempt should free the slot,
-- because it waits for something other than its turn.
function M.unanswered(attempt, now)
    local q = attempt.site.load
    local is_late = attempt.route.responses > 0 and now - attempt.began > goal_of(attempt)
    crowd.unanswered(q.crowd, now, attempt.began, attempt.route)
    if (attempt.instance.answered_began or 0) > attempt.began + OVERTAKEN then
        end_in_round(attempt, now, is_late and not attempt.cause)
        return not attempt.cause
    elseif is_late and not attempt.is_judged then
        judge(attempt, now, true)
    end
    -- A group that occupies the workers gets responses. If nothing ends, the site waits for something else.
    if is_late and attempt.cause and now - q.ended_at > goal_of(attempt) and not evidence.is_losing(q.evidence) then
        q.crowd.limit = 0
    end
    if attempt.round and limit.is_overdue(q.limit, ratio_of(attempt, now)) then
        end_in_round(attempt, now, true)
    end
    return is_late and may_hang(attempt, now)
end

-- measured records a measurement of the daemon; see evidence.measured.
function M.measured(q, now, measurement)
    evidence.measured(q.evidence, now, measurement, q.late < HALF and not M.is_limited(q))
    local rests_on_it = q.reason == evidence.QUEUE or q.reason == evidence.CPU
    local is_holding = q.limit.value > 0 and now - q.held_at < BINDING
    if measurement.full == "no" and rests_on_it and is_holding and not evidence.is_losing(q.evidence) then
        limit.has_spare_capacity(q.limit)
    end
end

-- fails_trial reports whether the throughput falls with the backlog from before the limit. It would not in a queue.
local function fails_trial(site)
    local q = site.load
    local is_draining = not q.limit.has_worked and not evidence.is_losing(q.evidence)
    return is_draining and evidence.has_lost_throughput(q.evidence) and M.backlog(site) < HALF * q.first_backlog
end

local function review_limit(site, now)
    local q = site.load
    -- If nothing ends, the requests in the instances may be waiting for the held ones.
    local is_stuck = now - q.ended_at > SILENT and not (q.has_ghosts or q.limit.has_worked or evidence.is_queued(q.evidence, now))
    if now - q.held_at > CALM then
        end_limit(q, now, false)
    elseif fails_trial(site) and not evidence.is_queued(q.evidence, now) then
        end_limit(q, now, true)
    elseif is_stuck or not evidence.lasts(q.evidence, now, q.reason) then
        end_limit(q, now, is_stuck or q.reason == evidence.WORKERS)
    end
end

-- must_release reports whether a held request goes regardless of the limit. If the limit rests only on
-- clients that left, a client that is more patient than those must not pay for it.
function M.must_release(q, waited)
    return q.limit.value > 0 and q.reason == evidence.LOSS and evidence.is_patient(q.evidence, waited)
end

-- limits returns the number of requests that each instance of a site may have, and the level that the groups
-- that have grown may reach. Either is infinite if there is no limit.
function M.limits(site, now)
    local q = site.load
    if q.limit.value > 0 then
        review_limit(site, now)
    end
    -- If a burst is over and its clients wait, they must not wait longer than they would in the instances.
    local is_over = not M.has_grown_group(q, now) and not evidence.is_losing(q.evidence)
    if is_over or now - q.grown_held_at > CALM then
        q.crowd.limit = 0
    end
    local most = q.limit.value > 0 and math.floor(q.limit.value * leeway(q) + 1 / 2) or math.huge
    return most, q.crowd.limit > 0 and math.floor(q.crowd.limit) or math.huge
end

return M

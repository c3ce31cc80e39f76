-- Detects that a site's instances have a standing queue, and limits the requests that wait inside each.
--
-- The limit keeps the latency at a goal that is well above the usual latency, so the instances always have
-- work. Each host finds its own limit from the latency that all hosts cause, so hosts need not coordinate.
--
-- Slow responses alone are no queue: a dependency may be slow, and fewer requests would then only
-- lower the throughput. So the limit starts only while both the backlog and the latency grow, and it
-- rises again if a smaller backlog turns out to be no quicker.
local ffi = require "ffi"
local inflight = require "supervisord_inflight"
local now = inflight.now
local M = {}

-- The goal is GOAL_FACTOR times the usual latency plus GOAL_EXCESS seconds.
local GOAL_FACTOR, GOAL_EXCESS = 1.5, 0.6
-- The seconds beyond twice the goal after which a request counts as a long poll.
local LONG_POLL = 10
-- The seconds over which the usual latency and the usual rate are averaged.
local LATENCY_MEMORY, RATE_MEMORY = 300, 60
-- A delay grows if it climbs STEPS steps. In a step, RUN responses or more, over STEP seconds or more, are
-- SLOWER times as slow as the mean of the step before. A quicker response cancels QUICKER of them.
local STEPS, RUN, STEP, SLOWER, QUICKER = 3, 8, 0.4, 1.1, 4
-- The factor by which the rate of arrivals rises in a surge.
local SURGE = 1.3
-- The seconds without a step after which a delay is normal.
local NORMAL = 30
-- The least numbers of overdue requests in a row, and of those by which a surge outruns the responses.
local STALLED, OUTRUN = 8, 12
-- The fraction of requests whose clients give up, at which the instances work for nothing.
local DESERTED = 0.8
-- The factor by which a useless limit misses the goal, and for how many seconds if the case is unclear.
local MISSED, DOUBT = 1.5, 5
-- The seconds without a held request after which the limit ends.
local CALM = 5

-- Workers from before a reload share the records, so a new layout needs a new name in M.start.
ffi.cdef [[
typedef struct {
    double usual, recent, pace; /* latencies over minutes, and over about 32 and 8 responses */
    double responses, responded_at;
    double count, span;         /* the usual rate is count / span */
    double sent, answered;      /* the numbers of the latest attempts that were sent and answered */
    double leaving, quick;      /* fractions of about 16 attempts: abandoned, and within the usual latency */
    double slow_at, ended_at;   /* the times of the last slow response, and of the last end of an attempt */
    struct {
        double steps, step_at, bar;     /* bar is the latency that the next step must exceed */
        double run, run_at, count, sum; /* the progress toward that step */
        double backlog;                 /* at the first step */
    } delay;
    double limit;               /* 0 while there is none */
    double depth, took;         /* the means of about 16 attempts under the limit */
    struct {
        double first, from, ghost;        /* the last attempts before the limit, to ignore, and abandoned */
        double rate;                      /* an instance's responses per second while it had enough work */
        double since, count, depth, took; /* the current run of responses */
        double misses;                    /* the seconds for which the goal has been missed */
        bool worked;
    } trial;
    /* These belong to queue.lua. */
    double held_at, shed, gave_up, turn, turn_at, wait;
} supervisord_load;
]]
local records

function M.start()
    records = ffi.cast("supervisord_load *", inflight.map("load 1", ffi.sizeof("supervisord_load")))
end

function M.record(name)
    return records + inflight.index("site " .. name)
end

function M.goal(q)
    return GOAL_FACTOR * q.usual + GOAL_EXCESS
end
local goal = M.goal

local function backlog(site)
    local sum = 0
    for _, s in ipairs(site.members) do
        sum = sum + inflight.count(s.slots)
    end
    return sum
end

local function end_delay(q)
    q.delay.steps, q.delay.run = 0, 0
end

local function start_limit(q, depth, took)
    q.limit = math.max(1, depth * math.min(1, goal(q) / took))
    q.held_at, q.ended_at = now(), now()
    q.gave_up, q.wait = 0, 0
    q.depth, q.took = depth, took
    q.trial.misses, q.trial.worked = 0, false
    q.trial.first, q.trial.count, q.trial.rate = q.sent, 0, depth / took
    end_delay(q)
end

local function is_surge(q, arrivals, seconds)
    local expected = seconds * q.count / q.span
    return arrivals > SURGE * expected + 3.5 * math.sqrt(expected)
end

-- watch starts the limit if even the quickest responses keep getting slower while the backlog grows.
local function watch(attempt, took)
    local q = attempt.site.load
    local d = q.delay
    if q.pace <= goal(q) then
        return end_delay(q)
    elseif d.steps > 0 and now() - d.step_at > NORMAL then
        q.usual = q.recent
        return end_delay(q)
    elseif took <= (d.steps > 0 and d.bar or goal(q)) then
        d.run = math.max(0, d.run - QUICKER)
        return
    elseif d.run == 0 then
        d.run_at, d.count, d.sum = now(), 0, 0
    end
    d.run, d.count, d.sum = d.run + 1, d.count + 1, d.sum + took
    if d.run < RUN or now() - d.run_at < STEP then
        return
    end
    d.steps, d.step_at = d.steps + 1, now()
    d.bar, d.run = SLOWER * d.sum / d.count, 0
    if d.steps == 1 then
        d.backlog = backlog(attempt.site)
    elseif d.steps >= STEPS and backlog(attempt.site) > d.backlog + math.sqrt(d.backlog) then
        start_limit(q, attempt.depth, took)
    end
end

-- verify raises a limit that lowers the throughput instead of the latency, and accepts that latency as usual.
local function verify(attempt, took)
    local q = attempt.site.load
    local t = q.trial
    -- The backlog from before the limit delays later requests, also those of other hosts.
    if attempt.number <= t.first then
        t.from, t.rate = q.sent, q.depth / q.took
    end
    -- An instance works on abandoned requests until it responds to a later one.
    if t.ghost > 0 then
        t.from = q.sent
        t.ghost = attempt.number > t.ghost and 0 or t.ghost
    end
    if attempt.number <= t.from then
        t.count = 0
        return
    elseif t.count == 0 then
        t.since, t.depth, t.took = now(), 0, 0
    end
    t.count, t.depth, t.took = t.count + 1, t.depth + attempt.depth, t.took + took
    if t.count < RUN or now() - t.since < goal(q) then
        return
    end
    local latency, rate = t.took / t.count, t.depth / t.took
    t.misses = latency > MISSED * goal(q) and t.misses + now() - t.since or 0
    if latency <= goal(q) then
        t.rate, t.worked = (t.rate + rate) / 2, true
    elseif t.misses > ((t.worked or rate > t.rate / 2) and DOUBT or 0) then
        q.usual, q.recent, q.took = latency, latency, latency
        q.limit = math.max(q.limit, t.rate * goal(q))
    end
    t.count = 0
end

-- adapt moves the limit toward the backlog at which the recent attempts would have met the goal.
local function adapt(attempt, took)
    local q = attempt.site.load
    q.depth = q.depth + (attempt.depth - q.depth) / 16
    q.took = q.took + (took - q.took) / 16
    -- The constant gives the hosts equal shares over time.
    local fitting = q.depth * goal(q) / q.took + 0.3
    if fitting > q.limit then
        -- The quickest requests of a larger backlog end first, so the limit at most doubles in a round trip.
        q.limit = math.min(fitting, q.limit + 1 / #attempt.site.members)
    elseif q.took > goal(q) then
        q.limit = math.max(1, fitting)
    end
end

local function learn(q, took)
    local gap = q.usual > 0 and math.min(now() - q.responded_at, RATE_MEMORY) or 0
    if q.usual == 0 then
        q.usual, q.recent, q.pace = took, took, took
    end
    q.recent = q.recent + (took - q.recent) / math.min(q.responses, 32)
    q.pace = q.pace + (took - q.pace) / 8
    q.quick = q.quick * (15 / 16) + (took <= 1.25 * q.usual + 0.01 and 1 / 16 or 1e-12)
    if q.limit == 0 and q.pace <= goal(q) then
        local weight = q.responses < 16 and 1 / q.responses or math.min(gap / LATENCY_MEMORY, 1 / 16)
        q.usual = q.usual + (took - q.usual) * weight
        q.count = q.count * (1 - gap / RATE_MEMORY) + 1
        q.span = q.span * (1 - gap / RATE_MEMORY) + gap
    end
    q.usual = math.min(q.usual, 1.25 * q.recent)
end

-- sent records an attempt that has taken a slot.
function M.sent(attempt)
    local q = attempt.site.load
    q.sent = q.sent + 1
    attempt.number, attempt.depth = q.sent, inflight.count(attempt.instance.slots)
    attempt.responses = q.responses
end

-- unanswered looks for a queue behind an open attempt. Instances that share their CPU among all requests
-- finish none during a steep surge, so no response would show it.
function M.unanswered(attempt)
    local q, waited = attempt.site.load, now() - attempt.began
    if q.limit > 0 or waited <= goal(q) or waited > 3 * goal(q) or now() - q.responded_at > NORMAL then
        return
    end
    local arrivals = q.sent - attempt.number
    local outrun = arrivals - (q.responses - attempt.responses) >= math.max(OUTRUN, arrivals / 3)
    -- A wave of long polls leaves the other requests quick.
    local all_wait = attempt.number - q.answered >= STALLED or (q.pace > goal(q) / 2 + q.usual and q.quick < 0.2)
    if outrun and all_wait and is_surge(q, arrivals, waited) then
        start_limit(q, attempt.depth, waited)
    end
end

-- answered records the response to an attempt that holds a slot.
function M.answered(attempt, status)
    local q, took = attempt.site.load, now() - attempt.began + 0.001
    if status == ngx.HTTP_GATEWAY_TIMEOUT then
        return M.abandoned(attempt)
    end
    q.responses = q.responses + 1
    q.ended_at = now()
    if took > goal(q) then
        q.slow_at = now()
    elseif status >= 500 or (now() - q.slow_at < 2 and ngx.var.supervisord_asset == "1") then
        return -- a quick error or file may have bypassed the queue
    end
    q.leaving = q.leaving * (15 / 16) + 1e-12
    attempt.instance.answered_began = math.max(attempt.instance.answered_began or 0, attempt.began)
    q.answered = math.max(q.answered, attempt.number)
    learn(q, took)
    q.responded_at = now()
    if q.limit > 0 then
        adapt(attempt, took)
        verify(attempt, took)
    else
        watch(attempt, took)
    end
end

-- abandoned records that the client of an attempt that holds a slot has given up.
function M.abandoned(attempt)
    local q, took = attempt.site.load, now() - attempt.began
    local wait = q.limit > 0 and q.wait or 0
    -- Browsers cancel requests sooner when a user types or navigates.
    if took + wait < 1 or q.usual == 0 then
        return
    end
    q.ended_at, q.gave_up = now(), q.gave_up + 1
    -- Any other request has held its slot for long, so few of its kind can be in an instance.
    if q.limit == 0 or attempt.number <= q.trial.first or took < goal(q) then
        q.trial.ghost = math.max(q.trial.ghost, attempt.number)
    end
    if took < 0.8 * wait then
        return -- the client's patience was used up in nginx
    end
    q.leaving = q.leaving + (1 - q.leaving) / 16
    -- A latency at which clients leave must not count as usual, unless it has no queue in it.
    local has_queue = q.limit > 0 and q.leaving > 0.1 and q.took > 1.25 * q.usual
    if (has_queue or q.leaving > DESERTED) and q.usual > took / 8 then
        q.usual = 0.8 * q.usual
    end
    -- Behind a queue, the requests that succeed take nearly as long as those that fail.
    local at_the_edge = q.delay.steps > 1 and q.pace > 0.8 * took
    local too_many = q.leaving > (at_the_edge and 0.1 or DESERTED)
    if q.limit == 0 and too_many and took > 2 * goal(q) and now() - q.responded_at < NORMAL then
        start_limit(q, attempt.depth, took)
    end
    if q.limit > 0 and took > goal(q) then
        adapt(attempt, took)
        if q.trial.ghost == 0 and q.leaving < DESERTED then
            verify(attempt, took)
        end
    end
end

-- is_long_poll reports whether an attempt waits for something other than its turn, and needs no slot.
function M.is_long_poll(attempt)
    local q = attempt.site.load
    local overtaken = (attempt.instance.answered_began or 0) > attempt.began + goal(q)
    local waited = now() - attempt.began
    return waited > 2 * goal(q) + LONG_POLL or (overtaken and waited > math.max(2 * goal(q), 8 * q.pace))
end

-- current returns the number of requests that may wait in each instance of a site, or nil if there is no limit.
function M.current(site)
    local q = site.load
    if now() - q.held_at > CALM or now() - q.responded_at > NORMAL + LONG_POLL then
        q.limit = 0
    end
    if q.limit == 0 then
        return nil
    end
    -- If nothing ends, the requests in the instances may be waiting for the held ones.
    local silence = (now() - q.ended_at) / goal(q)
    return math.floor(q.limit * 2 ^ math.min(20, math.max(0, silence / 2 - 2)) + 0.5)
end

return M

-- Finds the number of requests that each instance of a full site gets at a time.
--
-- The limit rises while requests meet their goals and falls while they miss them, so the instances always
-- have work. It is adjusted after each round of requests. Each host finds its own limit from the latency
-- that all hosts cause, so hosts need not coordinate.
--
-- A new limit is on trial: if its requests are about as late as the backlog was, although few are ahead of them,
-- the delay was no queue. They need not meet their goals, because other hosts may still have a backlog.
local ffi = require "ffi"
local M = {}

-- A round has at least ROUND requests, unless the limit allows fewer, and those of ROUND_SECONDS.
local ROUND, ROUND_SECONDS = 6, 0.25
-- The fraction of a round's requests for which it waits, and the multiple of its goal after which a request is overdue.
local AWAITED, OVERDUE = 0.9, 2
-- A trial passes if its requests take this fraction of the backlog's latency.
local QUICKER = 0.5
-- A trial does not wait for a request that takes longer, and assumes that it takes this multiple of what would pass.
local ASSUMED = 1.5
-- The multiple of the goal after which a round has lost requests, as it does if a worker is killed.
local LOST = 10
-- The fraction of the goal at which a cut aims.
local AIM = 0.7
-- The range of the factor by which the limit rises. STEP is added, which gives the hosts equal shares over time.
local LEAST_RISE, MOST_RISE, STEP = 1.25, 2, 0.5

ffi.cdef [[
typedef struct {
    double value;    /* 0 while there is no limit */
    bool has_worked; /* the trial is over */
    struct { double count, ratio; } backlog; /* the responses to requests from before the limit */
    struct { double from, first_at, sent, ended, count, depth, ratio; } round;
} supervisord_limit;
]]

-- restart_round makes the current requests count for nothing.
function M.restart_round(l, now)
    local round = l.round
    round.from, round.sent, round.ended = now, 0, 0
    round.count, round.depth, round.ratio = 0, 0, 0
end

-- start starts with the limit at which an instance with a throughput meets a goal.
function M.start(l, now, throughput, goal)
    l.value, l.has_worked = math.max(1, AIM * goal * throughput), false
    l.backlog.count, l.backlog.ratio = 0, 0
    M.restart_round(l, now)
end

-- drained records the response to a request from before the limit. ratio is its latency as a multiple of its goal.
function M.drained(l, ratio)
    l.backlog.count, l.backlog.ratio = l.backlog.count + 1, l.backlog.ratio + ratio
end

-- passing_ratio returns the highest ratio with which a trial passes.
local function passing_ratio(l)
    return math.max(1, QUICKER * l.backlog.ratio / math.max(1, l.backlog.count))
end

local function is_round_full(l, now, instances)
    return l.round.sent >= math.min(ROUND, l.value * instances) and now - l.round.first_at >= ROUND_SECONDS
end

-- join returns the round that a new request with a goal is part of, or nil.
function M.join(l, now, instances, goal)
    local round = l.round
    -- A round ends only with one of its requests, so it needs another if all have ended.
    if is_round_full(l, now, instances) and round.ended < AWAITED * round.sent then
        if now - round.first_at < LOST * goal then
            return nil
        end
        M.restart_round(l, now)
    end
    round.first_at = round.sent == 0 and now or round.first_at
    round.sent = round.sent + 1
    return round.from
end

-- is_overdue reports whether a round should stop waiting for a request.
function M.is_overdue(l, ratio)
    return ratio > (l.has_worked and OVERDUE or passing_ratio(l))
end

function M.has_spare_capacity(l)
    l.value = LEAST_RISE * l.value + 1
end

-- adjust returns "met" or "missed", or "useless" if requests are late although few were ahead of them.
local function adjust(l, depth, ratio)
    local used = math.min(l.value, depth)
    l.has_worked = l.has_worked or ratio <= passing_ratio(l)
    if ratio <= 1 then
        l.value = math.max(l.value, used * math.min(MOST_RISE, math.max(LEAST_RISE, AIM / ratio)) + STEP)
        return "met"
    elseif not l.has_worked and depth <= l.value + 1 then
        return "useless"
    end
    l.value = math.max(1, used * AIM / ratio)
    return "missed"
end

-- record records a request of a round, whose ratio is nil if it shows nothing. depth is the number of requests
-- that its instance had. If that ends the round, it returns the result of adjust.
function M.record(l, now, instances, round_from, depth, ratio)
    local round = l.round
    if round_from ~= round.from then
        return nil
    end
    round.ended = round.ended + 1
    if ratio then
        if not l.has_worked and ratio > passing_ratio(l) then
            ratio = math.max(ratio, ASSUMED * passing_ratio(l))
        end
        round.count, round.depth, round.ratio = round.count + 1, round.depth + depth, round.ratio + ratio
    end
    if not is_round_full(l, now, instances) or round.ended < AWAITED * round.sent then
        return nil
    end
    local count, mean_depth, mean_ratio = round.count, round.depth / round.count, round.ratio / round.count
    M.restart_round(l, now)
    return count > 0 and adjust(l, mean_depth, mean_ratio) or nil
end

return M

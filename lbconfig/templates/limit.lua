-- Finds the number of requests that each instance of a full site gets at a time.
--
-- The limit rises while requests meet their goals and falls while they miss them, so the instances always
-- have work. It is adjusted after each round of requests. Each host finds its own limit from the latency
-- that all hosts cause, so hosts need not coordinate.
local ffi = require "ffi"
local M = {}

-- A round has at least ROUND requests, unless the limit allows fewer, and those of ROUND_SECONDS.
local ROUND, ROUND_SECONDS = 6, 0.25
-- The fraction of a round's requests for which it waits, and the multiple of its goal after which a request is overdue.
local AWAITED, OVERDUE = 0.9, 2
-- The multiple of the goal after which a round has lost requests, as it does if a worker is killed.
local LOST = 10
-- The fraction of the goal at which a cut aims.
local AIM = 0.7
-- The first rise after a cut. Each further rise is twice as large. Far below the aim, the limit may even double.
local FIRST_STEP, MOST_RISE = 0.5, 2
-- The factor by which the limit rises with each measurement that finds capacity to spare.
local SPARE = 1.25

ffi.cdef [[
typedef struct {
    double value; /* 0 while there is no limit */
    double step;
    double stretch; /* the factor for the goals, if even one request at a time misses them */
    bool has_worked, is_doubtful;
    struct { double from, first_at, sent, ended, count, depth, ratio; } round;
} supervisord_limit;
]]

-- restart_round makes the current requests count for nothing.
function M.restart_round(l, now)
    local round = l.round
    round.from, round.sent, round.ended = now, 0, 0
    round.count, round.depth, round.ratio = 0, 0, 0
end

-- start starts with the limit at which an instance with a throughput meets a goal. If is_doubtful, the
-- first round can show that the limit is useless.
function M.start(l, now, throughput, goal, is_doubtful)
    l.value, l.step, l.stretch = math.max(1, AIM * goal * throughput), FIRST_STEP, 1
    l.has_worked, l.is_doubtful = false, is_doubtful
    M.restart_round(l, now)
end

local function is_round_full(l, now, instances)
    return l.round.sent >= math.min(ROUND, l.value * instances) and now - l.round.first_at >= ROUND_SECONDS
end

-- join returns the round that a new request with a goal is part of, or nil.
function M.join(l, now, instances, goal)
    local round = l.round
    -- A round ends only with one of its requests, so it needs another if all have ended.
    if is_round_full(l, now, instances) and round.ended < AWAITED * round.sent then
        if now - round.first_at < LOST * goal * l.stretch then
            return nil
        end
        M.restart_round(l, now)
    end
    round.first_at = round.sent == 0 and now or round.first_at
    round.sent = round.sent + 1
    return round.from
end

-- is_overdue reports whether a round should stop waiting for a request. ratio is its latency as a multiple of its goal.
function M.is_overdue(l, ratio)
    return ratio > OVERDUE * l.stretch
end

function M.has_spare_capacity(l)
    l.value = SPARE * l.value + 1
end

-- adjust returns false if the limit is useless, because requests are overdue although few were ahead of them.
local function adjust(l, depth, ratio, is_binding)
    if ratio <= 1 then
        l.has_worked, l.is_doubtful = true, false
        if is_binding then
            l.value = math.max(l.value + l.step, math.min(l.value, depth) * math.min(MOST_RISE, AIM / ratio))
            l.step = math.min(2 * l.step, l.value)
        end
    elseif (l.is_doubtful or l.stretch > 1) and ratio >= OVERDUE and depth <= l.value + 1 then
        return false
    elseif l.value > 1 then
        l.value, l.step = math.max(1, math.min(l.value, depth) * AIM / ratio), FIRST_STEP
    elseif depth <= 2 then
        l.stretch = l.stretch * ratio / AIM
    end
    return true
end

-- record records a request of a round, whose ratio is nil if it shows nothing. depth is the number of requests
-- that its instance had, and is_binding is whether requests wait. It returns false if the limit is useless.
function M.record(l, now, instances, round_from, depth, ratio, is_binding)
    local round = l.round
    if round_from ~= round.from then
        return true
    end
    round.ended = round.ended + 1
    if ratio then
        round.count, round.depth, round.ratio = round.count + 1, round.depth + depth, round.ratio + ratio
    end
    if not is_round_full(l, now, instances) or round.ended < AWAITED * round.sent then
        return true
    end
    local count, mean_depth, mean_ratio = round.count, round.depth / round.count, round.ratio / round.count
    M.restart_round(l, now)
    l.stretch = mean_ratio <= AIM and 1 or l.stretch
    return count == 0 or adjust(l, mean_depth, mean_ratio / l.stretch, is_binding)
end

return M

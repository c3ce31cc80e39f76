-- Keeps a slow route that has grown from occupying all workers, also if the workers cannot be seen.
--
-- The other requests are the measurement. The level is the number of requests that the groups that have grown
-- have in the site's instances. If the others were in time at one level and are late at a higher one, the level is
-- limited. The limit rises as soon as the others are quick again, and ends if it does not help them.
local ffi = require "ffi"
local M = {}

-- The factors by which the limit falls below a level with late requests, and rises above one with quick requests.
local CUT, RISE = 0.7, 1.25
-- The seconds for which a level counts as proven, and for which the limit does not rise after a late request.
local MEMORY = 3
-- A route is slow if it takes SLOW_FACTOR times the others' latency plus SLOW_EXCESS seconds.
local SLOW_FACTOR, SLOW_EXCESS = 2, 0.25
-- The number of requests over which the others' latency is averaged.
local LATENCY_MEMORY = 8
-- The limit is useless once MISSES more of the others' requests have missed than met FALLING times the
-- latency right after the cut.
local MISSES, FALLING = 3, 0.8
-- It is also useless if they are late at this fraction of a level at which they were quick.
local FAR_BELOW = 0.4

ffi.cdef [[
typedef struct {
    double limit;             /* 0 while there is none */
    double proven, proven_at; /* the highest level at which other requests were in time */
    double quick_level;       /* the latest level that has raised the limit, or 0 */
    double latency;           /* of the other requests, unless they were late under a limit */
    double in_time_began;     /* when the latest of them that was in time was sent */
    double slow_at, late_at;  /* the latest request of a slow route that has grown, and the latest late other request */
    double cut_at, cut_latency, misses; /* cut_at is 0 once the others are in time again */
    bool has_worked, was_useless;
} supervisord_crowd;
]]

local function slow_from(c)
    return SLOW_FACTOR * c.latency + SLOW_EXCESS
end

local function learn_latency(c, took)
    c.latency = c.latency + (took - c.latency) / LATENCY_MEMORY
end

-- unanswered marks a route as slow if its requests stay open while later ones are in time.
function M.unanswered(c, now, began, route)
    local may_be_slow = route.responses == 0 or route.latency > slow_from(c)
    if may_be_slow and c.in_time_began > began and now - began > slow_from(c) then
        route.is_slow = true
    end
end

function M.arrived(c, now, route, has_grown)
    if route.responses > 0 and route.is_slow then
        route.is_slow = route.latency > slow_from(c)
    end
    if has_grown and route.is_slow then
        c.slow_at = now
    end
end

-- late records a late other request that was sent at a level. most_are_late refers to the other requests.
function M.late(c, now, level, most_are_late)
    local is_crowded = most_are_late and level > RISE * c.proven + 1 and now - c.slow_at < MEMORY
    if c.limit == 0 and is_crowded and not c.was_useless then
        c.limit, c.cut_at, c.quick_level = math.max(1, CUT * c.proven), 0, 0
    elseif c.limit > 0 and most_are_late and level < FAR_BELOW * c.quick_level then
        c.limit, c.was_useless = 0, true
    end
    if c.limit > 0 then
        c.limit, c.late_at = math.max(1, math.min(c.limit, CUT * level)), now
        if c.cut_at == 0 then
            c.cut_at, c.cut_latency, c.misses = now, 0, 0
        end
    end
end

-- abandoned records that a client of the crowd has left. Its request still has a worker, which the level omits.
function M.abandoned(c)
    c.quick_level = 0
end

-- in_time records another request that has met its goal. is_quick is set if it has hardly waited. While
-- most are late, one that is in time by chance does not show that the limit works.
function M.in_time(c, now, began, level, is_quick, most_are_late)
    learn_latency(c, now - began)
    c.in_time_began = math.max(c.in_time_began, began)
    c.cut_at = began > c.cut_at and not most_are_late and 0 or c.cut_at
    c.proven, c.proven_at = math.max(level, c.proven * math.exp((c.proven_at - now) / MEMORY)), now
    c.has_worked = c.limit > 0 and (c.has_worked or is_quick and not most_are_late)
    local may_rise = now - c.late_at > MEMORY or level > c.limit + 1
    if c.limit > 0 and is_quick and may_rise then
        c.limit, c.quick_level = math.max(c.limit, RISE * level + 1), level
    end
end

-- answered_late ends the limit if the other requests get no quicker, although the backlog is gone.
function M.answered_late(c, now, began, level)
    if c.limit == 0 then
        return learn_latency(c, now - began)
    elseif c.cut_at == 0 or began <= c.cut_at or (c.has_worked and level > 1) then
        return
    elseif c.cut_latency == 0 then
        c.cut_latency = now - began
    elseif began > c.cut_at + c.cut_latency then
        c.misses = c.misses + (now - began > FALLING * c.cut_latency and 1 or -1)
    end
    if c.misses >= MISSES then
        c.limit, c.was_useless = 0, true
    end
end

return M

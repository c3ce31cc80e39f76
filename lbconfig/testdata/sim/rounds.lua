-- Checks that the rounds of limit.lua always end. The generated workloads have no sites that are quick enough
-- for the first case, and lose no workers.
local ffi = require "ffi"
local limit = dofile("../../templates/limit.lua")

local GOAL, QUICK = 0.5, 0.001

-- serve passes a request through the limit every 10 ms for some seconds.
local function serve(l, from, seconds)
    for now = from, from + seconds, 0.01 do
        local round = limit.join(l, now, 1, GOAL)
        if round then
            limit.record(l, now + QUICK, 1, round, l.value, QUICK / GOAL)
        end
    end
end

local l = ffi.new("supervisord_limit")
limit.start(l, 100, 0, GOAL)
serve(l, 100, 2)
assert(l.value >= 16, "the limit does not rise if all requests end before their round is full")

limit.start(l, 200, 0, GOAL)
for _ = 1, 6 do
    limit.join(l, 200, 1, GOAL)
end
serve(l, 201, 8)
assert(l.value >= 16, "the limit does not rise after a round has lost its requests")

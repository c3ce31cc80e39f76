-- Models of an application's instance. A request needs a worker or the CPU for its work, and then waits for
-- something else. Like most servers, an instance finishes a request whose client has left.
local clock = require "clock"
local M = {}

-- A pool has workers that take requests in order.
local pool = {}
pool.__index = pool

local function end_work(request)
    local self = request.instance
    self.busy = self.busy - 1
    clock.after(request.wait, self.respond, request)
    self:start_work()
end

function pool:start_work()
    if self.busy < self.workers and self.first <= self.last then
        local request = self.queue[self.first]
        self.queue[self.first], self.first, self.busy = nil, self.first + 1, self.busy + 1
        clock.after(request.work, end_work, request)
    end
end

function pool:take(request)
    request.instance, self.last = self, self.last + 1
    self.queue[self.last] = request
    self:start_work()
end

-- is_full reports whether requests wait for a worker, or for a core.
function pool:is_full()
    return self.first <= self.last
end

function M.pool(workers, respond)
    return setmetatable({ workers = workers, respond = respond, busy = 0, queue = {}, first = 1, last = 0 }, pool)
end

-- A cpu shares its cores among all requests. done is the work that each has received, and running is
-- sorted by the value of done at which a request is finished, the soonest last.
local cpu = {}
cpu.__index = cpu

function cpu:speed()
    return math.min(1, self.cores / #self.running)
end

function cpu:advance()
    self.done, self.at = self.done + (clock.now - self.at) * self:speed(), clock.now
end

local function finish_first(event)
    local self = event.cpu
    if event == self.event then
        self:advance()
        local request = table.remove(self.running)
        clock.after(request.wait, self.respond, request)
        self:schedule()
    end
end

function cpu:schedule()
    local first = self.running[#self.running]
    self.event = first and { cpu = self } or false
    if first then
        clock.after(math.max(0, first.due - self.done) / self:speed(), finish_first, self.event)
    end
end

function cpu:take(request)
    self:advance()
    request.due = self.done + request.work
    local low, high = 1, #self.running + 1
    while low < high do
        local middle = math.floor((low + high) / 2)
        if self.running[middle].due > request.due then
            low = middle + 1
        else
            high = middle
        end
    end
    table.insert(self.running, low, request)
    self:schedule()
end

function cpu:is_full()
    return #self.running >= self.cores
end

function M.cpu(cores, respond)
    return setmetatable({ cores = cores, respond = respond, running = {}, done = 0, at = 0, event = false }, cpu)
end

return M

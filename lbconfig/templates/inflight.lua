-- Counts each instance's requests in flight, for all workers and across reloads.
--
-- A counter is a semaphore in shared memory, and nothing ever waits on it. nginx decrements it by
-- calling sem_trywait when it frees the request. That needs no log phase and no lock, which would
-- cost as much as the rest of the balancer.
local ffi = require "ffi"
local native = require "supervisord_native"
local shared = ngx.shared.supervisord_instances
local C = ffi.C
local M = {}

-- An instance's two counters fill a cache line. No C library uses more than half of that for a semaphore.
-- Only pages in use take memory.
local COUNTERS, SIZE = 65536, 64

ffi.cdef [[
int supervisord_sem_init(void *counter, int shared, unsigned value) __asm__("sem_init");
int supervisord_sem_post(void *counter) __asm__("sem_post");
int supervisord_sem_trywait(void *counter) __asm__("sem_trywait");
int supervisord_sem_getvalue(void *counter, int *value) __asm__("sem_getvalue");
]]

local decrement = ffi.cast("void *", C.supervisord_sem_trywait)
local value = ffi.new("int[1]")
local memory, heavy_memory

-- map returns shared memory with size bytes for each instance. It must run in nginx's master process,
-- which keeps the memory across reloads.
function M.map(name, size)
    local address = shared:get(name)
    if not address then
        address = assert(native.map(COUNTERS * size), "cannot map memory for " .. name)
        assert(shared:safe_set(name, address))
    end
    return ffi.cast("char *", ffi.cast("uintptr_t", address))
end

function M.start()
    memory, heavy_memory = M.map("counters", SIZE), M.map("grown counters", SIZE)
end

local function nth(n)
    return memory + n % COUNTERS * SIZE
end

-- slots returns an instance's second counter, for the requests that wait for their turn in the instance.
function M.slots(counter)
    return counter + SIZE / 2
end

-- heavy_slots returns its third counter, which has those requests if they are heavy; see groups.lua.
function M.heavy_slots(counter)
    return heavy_memory + (counter - memory)
end

-- index returns the position of an instance's published address in shared memory.
function M.index(address)
    local key = "counter " .. address
    if not shared:get(key) then
        local n = shared:incr("last counter", 1, 0)
        C.supervisord_sem_init(nth(n), 1, 0)
        C.supervisord_sem_init(M.slots(nth(n)), 1, 0)
        C.supervisord_sem_init(M.heavy_slots(nth(n)), 1, 0)
        shared:add(key, n) -- fails if another worker was faster
    end
    return (shared:get(key) or 0) % COUNTERS
end

function M.counter(address)
    return nth(M.index(address))
end

-- enter counts the current request until it ends. The result is for leave.
function M.enter(counter)
    local cleanup = native.on_free(decrement, counter)
    if cleanup ~= nil then
        C.supervisord_sem_post(counter)
    end
    return cleanup
end

-- leave stops counting a request that nginx has not freed.
function M.leave(cleanup)
    if cleanup ~= nil then
        cleanup.handler = nil
        C.supervisord_sem_trywait(cleanup.data)
    end
end

function M.count(counter)
    C.supervisord_sem_getvalue(counter, value)
    return value[0]
end

-- reset sets all counts to 0. Requests that end later cannot make a count negative.
function M.reset()
    for n = 1, math.min(shared:get("last counter") or 0, COUNTERS) do
        for _, counter in ipairs({ nth(n), M.slots(nth(n)), M.heavy_slots(nth(n)) }) do
            while C.supervisord_sem_trywait(counter) == 0 do
            end
        end
    end
end

return M

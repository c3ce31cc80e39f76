-- Counts each instance's requests in flight, for all workers and across reloads.
--
-- A counter is a semaphore in shared memory, and nothing ever waits on it. nginx decrements it by
-- calling sem_trywait when it frees the request. That needs no log phase and no lock, which would
-- cost as much as the rest of the balancer.
local ffi = require "ffi"
local get_request = require("resty.core.base").get_request
local shared = ngx.shared.supervisord_instances
local C = ffi.C
local M = {}

-- An instance's two counters fill a cache line. No C library uses more than half of that for a semaphore.
-- Only pages in use take memory.
local COUNTERS, SIZE = 65536, 64
local READ_WRITE, SHARED_ANONYMOUS = 0x3, 0x21

-- supervisord_cleanup has the leading fields of ngx_http_cleanup_t.
ffi.cdef [[
typedef struct { void *handler, *data; } supervisord_cleanup;
supervisord_cleanup *supervisord_cleanup_add(void *request, size_t size) __asm__("ngx_http_cleanup_add");
intptr_t supervisord_mmap(void *at, size_t size, int access, int flags, int file, long offset) __asm__("mmap");
int supervisord_sem_init(void *counter, int shared, unsigned value) __asm__("sem_init");
int supervisord_sem_post(void *counter) __asm__("sem_post");
int supervisord_sem_trywait(void *counter) __asm__("sem_trywait");
int supervisord_sem_getvalue(void *counter, int *value) __asm__("sem_getvalue");
extern volatile uintptr_t supervisord_msec __asm__("ngx_current_msec");
]]

local add_cleanup, decrement = C.supervisord_cleanup_add, ffi.cast("void *", C.supervisord_sem_trywait)
local value = ffi.new("int[1]")
local memory

-- now returns the seconds of a monotonic clock that all workers share.
function M.now()
    return tonumber(C.supervisord_msec) / 1000
end

-- map returns shared memory with size bytes for each instance. It must run in nginx's master process,
-- which keeps the memory across reloads.
function M.map(name, size)
    local address = shared:get(name)
    if not address then
        address = tonumber(C.supervisord_mmap(nil, COUNTERS * size, READ_WRITE, SHARED_ANONYMOUS, -1, 0))
        assert(address ~= -1, "cannot map memory for " .. name)
        assert(shared:safe_set(name, address))
    end
    return ffi.cast("char *", ffi.cast("uintptr_t", address))
end

function M.start()
    memory = M.map("counters", SIZE)
end

local function nth(n)
    return memory + n % COUNTERS * SIZE
end

-- slots returns an instance's second counter, for the requests that wait for their turn in the instance.
function M.slots(counter)
    return counter + SIZE / 2
end

-- index returns the position of an instance's published address in shared memory.
function M.index(address)
    local key = "counter " .. address
    if not shared:get(key) then
        local n = shared:incr("last counter", 1, 0)
        C.supervisord_sem_init(nth(n), 1, 0)
        C.supervisord_sem_init(M.slots(nth(n)), 1, 0)
        shared:add(key, n) -- fails if another worker was faster
    end
    return (shared:get(key) or 0) % COUNTERS
end

function M.counter(address)
    return nth(M.index(address))
end

-- on_free makes nginx call a C function when it frees the current request. The result is NULL if memory is short.
function M.on_free(handler, data)
    local cleanup = add_cleanup(get_request(), 0)
    if cleanup ~= nil then
        cleanup.handler, cleanup.data = handler, data
    end
    return cleanup
end

-- enter counts the current request until it ends. The result is for leave.
function M.enter(counter)
    local cleanup = M.on_free(decrement, counter)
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
        while C.supervisord_sem_trywait(nth(n)) == 0 or C.supervisord_sem_trywait(M.slots(nth(n))) == 0 do
        end
    end
end

return M

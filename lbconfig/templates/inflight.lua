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

-- A counter fills a cache line, which is larger than any sem_t. Only pages in use take memory.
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
]]

local add_cleanup, decrement = C.supervisord_cleanup_add, ffi.cast("void *", C.supervisord_sem_trywait)
local value = ffi.new("int[1]")
local memory

-- start runs in nginx's master process, which keeps the memory across reloads.
function M.start()
    local address = shared:get("counters")
    if not address then
        address = tonumber(C.supervisord_mmap(nil, COUNTERS * SIZE, READ_WRITE, SHARED_ANONYMOUS, -1, 0))
        assert(address ~= -1, "cannot map memory for the counts of requests")
        assert(shared:safe_set("counters", address))
    end
    memory = ffi.cast("char *", ffi.cast("uintptr_t", address))
end

local function nth(n)
    return memory + n % COUNTERS * SIZE
end

-- counter returns the counter of an instance's published address.
function M.counter(address)
    local key = "counter " .. address
    if not shared:get(key) then
        local n = shared:incr("last counter", 1, 0)
        C.supervisord_sem_init(nth(n), 1, 0)
        shared:add(key, n) -- fails if another worker was faster
    end
    return nth(shared:get(key) or 0)
end

-- enter counts the current request until it ends.
function M.enter(counter)
    local cleanup = add_cleanup(get_request(), 0)
    if cleanup ~= nil then
        cleanup.handler, cleanup.data = decrement, counter
        C.supervisord_sem_post(counter)
    end
end

function M.count(counter)
    C.supervisord_sem_getvalue(counter, value)
    return value[0]
end

-- reset sets all counts to 0. Requests that end later cannot make a count negative.
function M.reset()
    for n = 1, math.min(shared:get("last counter") or 0, COUNTERS) do
        while C.supervisord_sem_trywait(nth(n)) == 0 do
        end
    end
end

return M

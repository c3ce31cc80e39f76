-- A model of nginx that runs the shipped modules. It replaces the ngx API, native.lua and sleep.lua.
--
-- A request has the variables of nginx as fields. The caller sets M.forward, M.reject and M.decide.
local bit = require "bit"
local ffi = require "ffi"
local clock = require "clock"
local M = {}

-- The seconds for which the machine has been up when a run starts.
local UPTIME = 1000
-- The seconds that a sleep takes at least, as on a busy machine.
local TICK = 0.02
-- The default of timeouts.queue.
local QUEUE_TIMEOUT = 60
local TEMPLATES = "../../templates/"
local READ_WRITE, PRIVATE_ANONYMOUS, DISCARD = 0x3, 0x22, 4

ffi.cdef [[
typedef struct { void *handler, *data; } supervisord_cleanup;
intptr_t mmap(void *at, size_t size, int access, int flags, int file, long offset);
int madvise(intptr_t at, size_t size, int advice);
]]
local handler_type = ffi.typeof("int (*)(void *)")

local current, timer_argument, output, list_text
local regions, spare_cleanups, hosts = {}, {}, {}

local function now()
    return UPTIME + math.floor(clock.now * 1000) / 1000
end

local function hash(text)
    local h = 0x811c9dc5
    for n = 1, #text do
        h = bit.tobit(bit.bxor(h, text:byte(n)) * 403 + bit.lshift(h, 24))
    end
    return h % 2 ^ 32
end

local native = { now = now }

function native.map(size)
    local address = ffi.C.mmap(nil, size, READ_WRITE, PRIVATE_ANONYMOUS, -1, 0)
    regions[tonumber(address)] = size
    return tonumber(address)
end

function native.request()
    return current.id
end

function native.on_free(handler, data)
    local cleanup = table.remove(spare_cleanups) or ffi.new("supervisord_cleanup")
    cleanup.handler, cleanup.data = handler, data
    current.cleanups[#current.cleanups + 1] = cleanup
    return cleanup
end

function native.socket()
    return current
end

function native.is_closed(request)
    return request.ended
end

local function enter(request)
    current, ngx.var = request, request
end

local function resume(thread)
    local ok, err = coroutine.resume(thread)
    if not ok then
        error(debug.traceback(thread, err), 0)
    end
end

local function sleep(seconds)
    clock.after(math.max(TICK, seconds), resume, coroutine.running())
    coroutine.yield()
end

local semaphore = {}
semaphore.__index = semaphore

local function wake(waiter)
    local thread = waiter.thread
    -- nginx stops the thread of a request that has ended.
    if thread and not waiter.request.ended then
        waiter.thread = false
        enter(waiter.request)
        resume(thread)
    end
end

function semaphore.new()
    return setmetatable({ waiter = false }, semaphore)
end

function semaphore:wait(seconds)
    self.waiter = { thread = coroutine.running(), request = current }
    clock.after(seconds, wake, self.waiter)
    coroutine.yield()
end

function semaphore:post()
    if self.waiter then
        clock.after(0, wake, self.waiter)
    end
end

local function succeed()
    return true
end

local function ignore() end

-- A connection to the daemon.
local socket = { settimeout = ignore, connect = succeed, close = ignore }
socket.__index = socket

function socket:send(request)
    self.request = request
    return true
end

function socket:receive()
    local answer = M.decide(self.host, self.request, sleep)
    return answer and "HTTP/1.0 200 OK\r\n\r\n" .. answer .. "\n"
end

local balancer = { set_more_tries = ignore, get_last_failure = ignore }

function balancer.set_current_peer(_, port)
    current.port = port
    return true
end

local function dictionary()
    local values = {}
    local d = {}
    function d.get(_, key)
        return values[key]
    end
    function d.safe_set(_, key, value)
        values[key] = value
        return true
    end
    function d.add(_, key, value)
        values[key] = values[key] or value
    end
    function d.incr(_, key, by, initial)
        values[key] = (values[key] or initial) + by
        return values[key]
    end
    return d
end

local function start_timer(timer)
    timer_argument = timer.argument
    resume(coroutine.create(function()
        timer.call(false, timer.argument)
    end))
end

ngx = {
    DECLINED = -5, HTTP_BAD_GATEWAY = 502, HTTP_GATEWAY_TIMEOUT = 504,
    now = now, sleep = sleep, log = ignore, exit = ignore, crc32_short = hash, crc32_long = hash,
    req = {
        get_method = function() return current and current.method or "POST" end,
        start_time = function() return UPTIME + current.at end,
    },
    socket = {}, timer = {},
}

-- Only the gauge connects. Its timer's argument is a site, whose shared record identifies the host.
function ngx.socket.tcp()
    return setmetatable({ host = tonumber(ffi.cast("uintptr_t", timer_argument.load)) }, socket)
end

function ngx.timer.at(seconds, call, argument)
    clock.after(seconds, start_timer, { call = call, argument = argument })
    return true
end

function ngx.say(...)
    output = table.concat({ ... })
end

function ngx.on_abort(call)
    current.on_abort = call
end

function ngx.exec(location)
    current.location = location
end

-- The balancer reads the list of instances from a file.
local list_file = { close = ignore, read = function() return list_text end }
local environment = setmetatable({ io = { open = function() return list_file end } }, { __index = _G })

local chunks = {}

-- new_worker loads the modules once more, as a process of nginx has them.
local function new_worker(shared)
    local worker = {}
    local function start_sleep(find)
        worker.find = find
    end
    local loaded = {
        bit = bit, supervisord_native = native, ["ngx.balancer"] = balancer, ["ngx.semaphore"] = semaphore,
        supervisord_sleep = { start = start_sleep, attach = ignore },
        -- C types can be declared only once.
        ffi = next(chunks) and setmetatable({ cdef = ignore }, { __index = ffi }) or ffi,
    }
    function environment.require(name)
        if not loaded[name] then
            chunks[name] = chunks[name] or setfenv(assert(loadfile(TEMPLATES .. name:match("_(.*)") .. ".lua")), environment)
            loaded[name] = chunks[name]()
        end
        return loaded[name]
    end
    ngx.shared = shared
    environment.require("supervisord_balancer").start("", "127.0.0.1:1")
    worker.balancer, worker.attempts, worker.queue = loaded.supervisord_balancer, loaded.supervisord_attempts, loaded.supervisord_queue
    return worker
end

local function new_host()
    local shared = { supervisord_instances = dictionary() }
    return { new_worker(shared), new_worker(shared) }
end

-- list gives hosts the site "web" with instances on the ports from 1. The first ones may be canaries.
function M.list(to, instance_count, canaries)
    list_text, current = "site web\n", nil
    for port = 1, instance_count do
        list_text = list_text .. (port <= (canaries or 0) and "canary" or "server") .. " 127.0.0.1:" .. port .. " 1\n"
    end
    list_text = list_text .. "end " .. (instance_count + 1) .. "\n"
    for _, host in ipairs(to) do
        host[1].balancer.answer()
    end
end

-- start resets the clock and all memory, and returns hosts with a list.
function M.start(host_count, instance_count, canaries)
    clock.now, list_text = 0, "end 0\n"
    for address, size in pairs(regions) do
        ffi.C.madvise(address, size, DISCARD)
    end
    local started = {}
    for n = 1, host_count do
        hosts[n] = hosts[n] or new_host()
        started[n] = hosts[n]
    end
    M.list(started, instance_count, canaries)
    return started
end

local pick

local function hold(request)
    request.location, request.upstream_status = false, "502"
    request.worker.queue.hold("web", "", QUEUE_TIMEOUT)
    request.on_abort = false
    if request.location == "@resume" then
        clock.after(0, pick, request)
    elseif request.location then
        M.reject(request)
    end
end

function pick(request)
    if request.ended then
        return
    end
    enter(request)
    request.worker.balancer.pick("web", request.plan.key and "hash" or "least_conn", request.plan.key)
    if request.port then
        return M.forward(request)
    end
    resume(coroutine.create(function()
        hold(request)
    end))
end

local function accept(worker, request)
    request.worker, request.cleanups = worker, {}
    request.uri, request.remote_addr = request.request_uri, request.binary_remote_addr
    request.supervisord_queue, request.supervisord_upgrade = request.plan and request.plan.is_internal and "" or "open", ""
end

-- receive passes a new request to a worker. The balancer sets its port.
function M.receive(worker, request)
    accept(worker, request)
    pick(request)
end

-- send_to makes a worker follow a request to a given instance.
function M.send_to(worker, request, port)
    accept(worker, request)
    enter(request)
    local site = worker.find("web")
    worker.attempts.begin(site, site.members[port], worker.queue.classify(site))
end

-- finish ends a request with a response, or without one if status is nil.
function M.finish(request, status)
    enter(request)
    if status then
        ngx.status = status
        request.worker.attempts.responded()
    elseif request.on_abort then
        request.on_abort()
    end
    for _, cleanup in ipairs(request.cleanups) do
        if cleanup.handler ~= nil then
            ffi.cast(handler_type, cleanup.handler)(cleanup.data)
        end
        -- A held request still refers to its cleanup.
        spare_cleanups[#spare_cleanups + 1] = status and cleanup or nil
    end
end

-- conditions returns a host's report, as JSON.
function M.conditions(host)
    host[1].balancer.conditions()
    return output
end

-- avoided maps the port of each avoided instance in a report to the seconds until its latest failed test.
-- The second result maps it to the symptom.
function M.avoided(report)
    local all, symptoms = {}, {}
    for port, symptom, seconds in report:gmatch(':(%d+)":{"symptom":"(%l+)"[^}]*"seconds":([%d.]+)') do
        all[tonumber(port)], symptoms[tonumber(port)] = tonumber(seconds), symptom
    end
    return all, symptoms
end

return M

-- Plays a workload through the shipped rules, or through a plain twin with least connections.
local clock = require "clock"
local instance = require "instance"
local nginx = require "nginx"
local workloads = require "workloads"

-- nginx's read timeout, and the seconds between two of the daemon's polls.
local READ_TIMEOUT, POLL = 60, 2
-- The fraction of the reports that the daemon does not respond to.
local LOST = 0.03
-- The seconds after which a response counts as late.
local LATE = 0.5

-- direct balances the requests of the callers that bypass nginx.
local w, result, instances, hosts, direct, arrived

local function finish(request, status)
    if request.ended then
        return
    end
    request.ended = true
    if request.open then
        request.open[request.port] = request.open[request.port] - 1
    else
        nginx.finish(request, status)
    end
    local plan = request.plan
    result.sent[plan.class] = result.sent[plan.class] + 1
    if status == 200 then
        local second = math.floor(clock.now)
        result.completed[second] = (result.completed[second] or 0) + 1
        result.late = result.late + (clock.now - request.at > LATE and 1 or 0)
    else
        result.failed[plan.class] = result.failed[plan.class] + 1
    end
    if clock.now < plan.repeat_until then
        clock.after(0, arrived, plan)
    end
end

local function respond(request)
    local fails = request.port <= w.failing and clock.now > workloads.START and request.plan.luck < w.error_rate
    finish(request, (fails or request.plan.fails) and 500 or 200)
end

local function time_out(request)
    finish(request, 504)
end

local function forward(request)
    if request.port == w.hanging and clock.now > workloads.START then
        request.wait = READ_TIMEOUT
    end
    instances[request.port]:take(request)
    if w.classes[request.plan.class].patience > READ_TIMEOUT then
        clock.after(READ_TIMEOUT, time_out, request)
    end
end

local function reject(request)
    clock.after(0, finish, request)
end

local function send_plainly(open, request)
    open.turn = open.turn + 1
    for n = 1, #instances do
        local port = (open.turn + n) % #instances + 1
        if not request.port or open[port] < open[request.port] then
            request.port = port
        end
    end
    request.open, open[request.port] = open, open[request.port] + 1
    forward(request)
end

function arrived(plan)
    result.requests = result.requests + 1
    local request = {
        plan = plan, id = result.requests, work = plan.work, wait = plan.wait, ended = false, port = false,
        at = clock.now, open = false, method = "GET", request_uri = plan.path, binary_remote_addr = plan.client,
    }
    -- The twin gets each request on the same host.
    local host = hosts[plan.host]
    clock.after(w.classes[plan.class].patience, finish, request)
    if plan.is_direct then
        return send_plainly(direct, request)
    elseif hosts.are_plain then
        return send_plainly(host, request)
    end
    nginx.receive(host[math.random(#host)], request)
end

local function arrive(n)
    arrived(w.requests[n])
    if w.requests[n + 1] then
        clock.at(w.requests[n + 1].at, arrive, n + 1)
    end
end

-- decide passes a host's report to the rule, which runs in the test that has started this process.
local function decide(host, request, sleep)
    local is_silent = clock.now > w.silent_from and clock.now < w.silent_to
    sleep(w.message_delay * math.random())
    if is_silent or math.random() < LOST then
        return nil
    end
    io.write(string.format('{"now":%.3f,"host":"%d","report":%s}\n', clock.now + 1, host, request:match("{.*")))
    io.flush()
    local limits = io.read()
    sleep(w.message_delay * math.random())
    return limits
end

local function poll()
    for _, host in ipairs(hosts) do
        local report = nginx.conditions(host)
        for port, seconds in pairs(nginx.avoided(report)) do
            result.avoided[port] = math.max(result.avoided[port] or 0, seconds)
        end
        result.longest_wait = math.max(result.longest_wait, tonumber(report:match('"held":%d+,"seconds":([%d.]+)')))
        result.cause = report:match('"cause":"([^"]+)"') or result.cause
    end
    if clock.now < w.ends then
        clock.after(POLL, poll)
    end
end

nginx.forward, nginx.reject, nginx.decide = forward, reject, decide

-- lose_instances takes instances out of the lists. They finish their requests.
local function lose_instances()
    for port = w.remaining + 1, w.instances do
        instances[port] = nil
    end
    if not hosts.are_plain then
        nginx.list(hosts, w.remaining)
    end
end

local function new_instance()
    return (w.limit == "cpu" and instance.cpu or instance.pool)(w.workers, respond)
end

local function add_instance()
    instances[#instances + 1] = new_instance()
    if not hosts.are_plain then
        nginx.list(hosts, #instances)
    end
end

local function plain_hosts()
    local all = { are_plain = true }
    for n = 1, w.hosts do
        all[n] = { turn = 0 }
        for port = 1, w.instances + #w.added_at do
            all[n][port] = 0
        end
    end
    return all
end

-- The result has the requests sent and failed by class, those completed by second, the late ones, and the
-- seconds for which each avoided instance was avoided.
return function(workload, is_plain)
    w, instances = workload, {}
    result = { requests = 0, late = 0, sent = {}, failed = {}, completed = {}, avoided = {}, longest_wait = 0 }
    for n in ipairs(w.classes) do
        result.sent[n], result.failed[n] = 0, 0
    end
    for port = 1, w.instances do
        instances[port] = new_instance()
    end
    clock.now, direct = 0, plain_hosts()[1]
    hosts = is_plain and plain_hosts() or nginx.start(w.hosts, w.instances, w.canaries)
    math.randomseed(w.seed)
    clock.at(w.requests[1].at, arrive, 1)
    if w.remaining then
        clock.at(workloads.START, lose_instances)
    end
    for _, at in ipairs(w.added_at) do
        clock.at(at, add_instance)
    end
    if not is_plain then
        clock.after(POLL, poll)
    end
    clock.run()
    return result
end

-- Plays a workload through the shipped rules, or through a plain twin with least connections.
local clock = require "clock"
local instance = require "instance"
local nginx = require "nginx"
local workloads = require "workloads"

-- nginx's read timeout, and the seconds between two of the daemon's polls.
local READ_TIMEOUT, POLL = 60, 2
-- The seconds for which the daemon measures, and the fractions of its measurements that are lost and wrong.
local MEASURING, LOST, WRONG = 0.2, 0.1, 0.03
-- The seconds for which the daemon retains a host's rates.
local RATES_MAX_AGE = 1.5

-- rates has the latest rates that each host has sent to the daemon.
local w, result, instances, hosts, rates, arrived

local function finish(request, status)
    if request.ended then
        return
    end
    request.ended = true
    if hosts.are_plain then
        request.open[request.port] = request.open[request.port] - 1
    else
        nginx.finish(request, status)
    end
    local plan = request.plan
    result.sent[plan.class] = result.sent[plan.class] + 1
    if status == 200 then
        local second = math.floor(clock.now)
        result.completed[second] = (result.completed[second] or 0) + 1
    else
        result.failed[plan.class] = result.failed[plan.class] + 1
    end
    if clock.now < plan.repeat_until then
        clock.after(0, arrived, plan)
    end
end

local function respond(request)
    local fails = request.port <= w.failing and clock.now > workloads.START and request.plan.luck < w.error_rate
    finish(request, fails and 500 or 200)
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
        method = "GET", request_uri = plan.path, binary_remote_addr = plan.client,
    }
    -- The twin gets each request on the same host.
    local host = hosts[math.floor(plan.luck * 1e6) % #hosts + 1]
    clock.after(w.classes[plan.class].patience, finish, request)
    if hosts.are_plain then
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

-- sum_rates adds up the hosts' recent rates, with the work as a fraction of the declared workers.
local function sum_rates()
    local responses, work, offered = 0, 0, 0
    for _, r in ipairs(rates) do
        if clock.now - r.at < RATES_MAX_AGE then
            responses, work, offered = responses + r[1], work + r[2], offered + r[3]
        end
    end
    local workers = w.limit == "declared" and (w.declared or w.workers) * #instances or math.huge
    return responses, work / workers, offered / workers
end

-- measure models the daemon, which reads each instance twice.
local function measure(host, request, sleep)
    local own = { at = clock.now, request:match("responses=([%d.]+)&work=([%d.]+)&offered=([%d.]+)") }
    rates[host] = rates[host] or #rates + 1
    rates[rates[host]] = own
    local was_full, full = {}, 0
    for n, i in ipairs(instances) do
        was_full[n] = i:is_full()
    end
    sleep(MEASURING)
    for n, i in ipairs(instances) do
        full = full + (was_full[n] and i:is_full() and 1 or 0)
    end
    local cause = w.limit == "accept" and "queue" or "cpu"
    local is_full = (w.limit == "cpu" or w.limit == "accept") and 2 * full > #instances
    if math.random() < WRONG then
        is_full = not is_full
    end
    local has_job = clock.now > w.job_from and clock.now < w.job_to
    cause = is_full and cause or has_job and "cpu" or "no"
    return math.random() > LOST and string.format("full=%s responses=%.3f busy=%.3f offered=%.3f", cause, sum_rates())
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

nginx.forward, nginx.reject, nginx.measure = forward, reject, measure

-- lose_instances takes instances out of the lists. They finish their requests.
local function lose_instances()
    for port = w.remaining + 1, w.instances do
        instances[port] = nil
    end
    if not hosts.are_plain then
        nginx.list(hosts, w.remaining)
    end
end

local function plain_hosts()
    local all = { are_plain = true }
    for n = 1, w.hosts do
        all[n] = { turn = 0 }
        for port = 1, w.instances do
            all[n][port] = 0
        end
    end
    return all
end

-- The result has the requests sent and failed by class, those completed by second, and the seconds for
-- which each avoided instance was avoided.
return function(workload, is_plain)
    w, instances, rates = workload, {}, {}
    result = { requests = 0, sent = {}, failed = {}, completed = {}, avoided = {}, longest_wait = 0 }
    for n in ipairs(w.classes) do
        result.sent[n], result.failed[n] = 0, 0
    end
    for port = 1, w.instances do
        instances[port] = (w.limit == "cpu" and instance.cpu or instance.pool)(w.workers, respond)
    end
    clock.now = 0
    hosts = is_plain and plain_hosts() or nginx.start(w.hosts, w.instances, w.canaries)
    math.randomseed(w.seed)
    clock.at(w.requests[1].at, arrive, 1)
    if w.remaining then
        clock.at(workloads.START, lose_instances)
    end
    if not is_plain then
        clock.after(POLL, poll)
    end
    clock.run()
    return result
end

-- Chooses the instance for each request from a list that the daemon writes to a
-- file, so that a change of instances needs no reload of nginx. All workers share
-- the list; nginx reads the file when it starts and when the daemon notifies it. An
-- incomplete list is rejected, and the previous list stays active.
local balancer = require "ngx.balancer"
local ffi = require "ffi"
local attempts = require "supervisord_attempts"
local avoid = require "supervisord_avoid"
local gauge = require "supervisord_gauge"
local inflight = require "supervisord_inflight"
local native = require "supervisord_native"
local overload = require "supervisord_overload"
local queue = require "supervisord_queue"
local sleep = require "supervisord_sleep"
local substitutes = require "supervisord_substitutes"
local shared = ngx.shared.supervisord_instances
local M = {}

-- The number of instances to compare. If there are more, this many are sampled per request.
local COMPARED = 8
-- The number of ring points for an instance with weight 1, as in nginx.
local POINTS = 160
-- The seconds for which an instance is avoided after its container has exited.
local AVOIDED = 5
-- The seconds for which a direct route is trusted after a check. Docker takes many times longer to
-- give an address to another container.
local TRUSTED = 0.005

-- The methods that bind a client to an instance.
local BINDS = { sticky = true, hash = true, ip_hash = true }

local file
local version, sites = nil, {}
-- published maps the address of a direct route to the instance's published address.
local published = {}

ffi.cdef [[int supervisord_access(const char *path, int mode) __asm__("access");]]

local function group()
    return { servers = {}, total = 0, by_address = {} }
end

local function add(to, host, port, weight)
    local s = { host = host, port = tonumber(port), address = host .. ":" .. port, weight = tonumber(weight), current = 0 }
    s.peer = s -- where requests are sent: s itself, or its direct route
    to.total = to.total + s.weight
    s.upto = to.total
    to.servers[#to.servers + 1] = s
    s.at = #to.servers
    to.by_address[s.address] = s
end

-- parse returns the sites of a list, or nil and an error message.
local function parse(text)
    local all, site, lines, ended = {}, nil, 0, false
    for line in text:gmatch("([^\n]*)\n") do
        if ended then
            return nil, "text after the end"
        end
        local name = line:match("^site ([%w_.-]+)$")
        local kind, host, port, weight = line:match("^(%l+) ([%[%]%x:.]+):(%d+) (%d+)$")
        local count = line:match("^end (%d+)$")
        if name then
            site = group()
            site.groups = { server = group(), canary = group() }
            all[name] = site
        elseif host and site and site.groups[kind] and tonumber(weight) > 0 then
            add(site, host, port, weight)
            add(site.groups[kind], host, port, weight)
        elseif count and tonumber(count) == lines then
            ended = true
        else
            return nil, "line " .. (lines + 1) .. " is not understood"
        end
        lines = lines + 1
    end
    if not ended then
        return nil, "it is cut off"
    end
    -- The site "_LIMIT.NAME" lists the instances of NAME that are in this host's zone.
    for name, near in pairs(all) do
        local limit, service = name:match("^_(%d+)%.(.+)$")
        local whole = service and all[service]
        if whole then
            whole.near, whole.limit = near, tonumber(limit)
            for kind, of in pairs(whole.groups) do
                of.near, of.limit = near.groups[kind], whole.limit
            end
        end
    end
    -- The site "_dN.NAME" lists the instances of one of several definitions of NAME,
    -- including those that are leaving.
    for name, definition in pairs(all) do
        local whole = all[name:match("^_d%d+%.(.+)$") or ""]
        if whole then
            whole.definitions = whole.definitions or {}
            table.insert(whole.definitions, definition)
        end
    end
    -- The site "_pTOKEN.NAME" lists the instance of NAME that a cookie with TOKEN names.
    for name, one in pairs(all) do
        local token, service = name:match("^_p(%x+)%.(.+)$")
        local whole, s = service and all[service], one.servers[1]
        if whole and s then
            whole.pinned, whole.tokens = whole.pinned or {}, whole.tokens or {}
            whole.pinned[token], whole.tokens[s.address] = whole.by_address[s.address] or s, token
        end
    end
    -- The site "_cache.RELEASE.NAME" names the release that NAME runs.
    for name in pairs(all) do
        local release, service = name:match("^_cache%.([^.]+)%.(.+)$")
        if service and all[service] then
            all[service].release = release
        end
    end
    return all
end

-- load activates the list in the file and returns its checksum.
local function load()
    local f, err = io.open(file, "rb")
    if not f then
        return nil, err
    end
    local text = f:read("*a")
    f:close()
    local ok, why = parse(text or "")
    if not ok then
        return nil, file .. ": " .. why
    end
    local listed = {}
    for address in (shared:get("list") or ""):gmatch(" (%S+:%d+) ") do
        listed[address] = true
    end
    for address in text:gmatch(" (%S+:%d+) ") do
        if not listed[address] then
            avoid.forget(address)
        end
    end
    local stored, full = shared:safe_set("list", text)
    if not stored then
        return nil, full
    end
    shared:incr("version", 1, 0)
    return ngx.crc32_long(text)
end

-- attach gives instances their counters and their direct routes. The site "_rPID.INTERFACE" lists
-- the published address of an instance, and then the address of its container.
local function attach(all)
    local routes = {}
    published = {}
    for name, pair in pairs(all) do
        local pid, interface = name:match("^_r(%d+)%.(.+)$")
        if pid and #pair.servers == 2 then
            local address, route = pair.servers[1].address, pair.servers[2]
            route.process, route.interface = "/proc/" .. pid, "/sys/class/net/" .. interface
            routes[address], published[route.address] = route, address
        end
    end
    local counters = {}
    for _, site in pairs(all) do
        for _, of in ipairs({ site, site.groups.server, site.groups.canary }) do
            for _, s in ipairs(of.servers) do
                counters[s.address] = counters[s.address] or inflight.counter(s.address)
                s.peer, s.counter = routes[s.address] or s, counters[s.address]
                s.slots, s.heavy_slots = inflight.slots(s.counter), inflight.heavy_slots(s.counter)
            end
        end
    end
end

-- attach_health prepares the sites for avoid.lua. The sites "_reserve.NAME", "_trial.NAME" and "_unreachable.NAME"
-- list instances of NAME. "_tolerant.NAME" turns avoidance off, and "_unobserved.NAME" leaves it to the daemon.
local function attach_health(all)
    local none, records, trial = group(), {}, {}
    for name, site in pairs(all) do
        if name:sub(1, 1) ~= "_" then
            site.observed = not all["_unobserved." .. name]
            site.avoids = site.observed and not all["_tolerant." .. name]
            site.members = {}
            for _, of in ipairs({ site, all["_reserve." .. name] or none }) do
                for _, s in ipairs(of.servers) do
                    s.canary = site.groups.canary.by_address[s.address] ~= nil
                    table.insert(site.members, s)
                end
            end
            site.successors = {}
            for _, servers in ipairs({ site.members, (all["_unreachable." .. name] or none).servers }) do
                for _, s in ipairs(servers) do
                    table.insert(site.successors, s)
                end
            end
            local on_trial = (all["_trial." .. name] or none).servers
            for _, s in ipairs(on_trial) do
                trial[s.address] = on_trial
            end
            for _, s in ipairs(site.avoids and none.servers or site.members) do
                avoid.forget(s.address)
            end
        end
    end
    for _, site in pairs(all) do
        for _, of in ipairs({ site, site.groups.server, site.groups.canary }) do
            for _, s in ipairs(of.servers) do
                records[s.address] = records[s.address] or avoid.record(s.address)
                s.health, s.trial = records[s.address], trial[s.address] or false
            end
        end
    end
end

-- attach_queues prepares the sites for queue.lua. The callers are the addresses from which instances connect.
local function attach_queues(all)
    local callers = {}
    for name, site in pairs(all) do
        for _, s in ipairs(site.servers) do
            callers[s.host:gsub("[%[%]]", "")] = not s.host:find("^127%.") and s.host ~= "[::1]"
        end
        if site.members then
            site.name, site.seed = name, ngx.crc32_long(name)
            site.load, site.callers = overload.record(name), callers
            site.held = inflight.counter("site " .. name)
        end
    end
end

-- intact reports whether a route's container still has its address. Docker releases the
-- address only after it has deleted the interface. The process exits earlier, and
-- connections would hang in between.
local function intact(route)
    local now = ngx.now()
    if not route.checked or math.abs(now - route.checked) >= TRUSTED then
        if ffi.C.supervisord_access(route.process, 0) ~= 0 or ffi.C.supervisord_access(route.interface, 0) ~= 0 then
            return false
        end
        route.checked = now
    end
    return true
end

-- find returns a service's entry in the latest list.
local function find(name)
    local now = shared:get("version")
    if now ~= version then
        local all = parse(shared:get("list") or "")
        if all then
            for listed, site in pairs(all) do
                -- used is the set of addresses to which this worker has sent the site's requests.
                site.used = sites[listed] and sites[listed].used or {}
            end
            sites, version = all, now
            attach(all)
            attach_health(all)
            attach_queues(all)
            sleep.attach(all)
            for _, site in pairs(all) do
                -- Workers must not all begin with the same instance.
                local stable, canary = site.groups.server, site.groups.canary
                for _, of in ipairs({ site, stable, canary }) do
                    for _, s in ipairs(of.servers) do
                        s.current = math.random(0, of.total)
                    end
                end
                if stable.total > 0 and canary.total > 0 then
                    site.split = {
                        { group = stable, weight = stable.total, current = math.random(0, site.total) },
                        { group = canary, weight = canary.total, current = 0 },
                    }
                end
            end
        end
    end
    return sites[name]
end

-- rotate is nginx's smooth weighted round robin, of those with a load where one is
-- given. It makes no tables, because it runs for each request.
local function rotate(servers, load)
    local best, total = nil, 0
    for n = 1, #servers do
        local s = servers[n]
        if not load or s.load == load then
            s.current = s.current + s.weight
            total = total + s.weight
            if not best or s.current > best.current then
                best = s
            end
        end
    end
    best.current = best.current - total
    return best
end

-- draw returns a weighted random instance.
local function draw(site)
    local at, low, high = math.random(1, site.total), 1, #site.servers
    while low < high do
        local middle = math.floor((low + high) / 2)
        if site.servers[middle].upto < at then
            low = middle + 1
        else
            high = middle
        end
    end
    return site.servers[low]
end

-- weigh looks up the requests in flight of an instance, by its weight. An avoided instance counts as
-- idle, because only the requests that fall to it can test it or reach the reserve.
local function weigh(s)
    s.load = s.health.avoided and 0 or inflight.count(s.counter) / s.weight
    return s.load
end

-- A canary gets its share of the requests, however busy the other instances are.
local function split(site)
    return site.split and rotate(site.split).group or site
end

local choose = {}

local function least(site)
    local servers, lowest = site.servers, math.huge
    if #servers == 1 then
        return servers[1]
    elseif #servers <= COMPARED then
        for n = 1, #servers do
            lowest = math.min(lowest, weigh(servers[n]))
        end
        return rotate(servers, lowest)
    end
    local best
    for _ = 1, COMPARED do
        local s = draw(site)
        if weigh(s) < lowest then
            best, lowest = s, s.load
            if lowest == 0 then
                break -- none has less
            end
        end
    end
    return best
end

local function better_of_two(site)
    local one, other = draw(site), draw(site)
    return weigh(other) < weigh(one) and other or one
end

local function in_turn(site)
    return rotate(site.servers)
end

local function full(s, limit)
    return inflight.count(s.counter) >= limit
end

-- zoned applies a method to the instances in this host's zone, or to all if those are full.
local function zoned(site, method)
    local near = site.near
    if near and near.total > 0 then
        local s = method(near)
        if full(s, site.limit) then
            s = least(near)
        end
        if not full(s, site.limit) then
            return s
        end
    end
    return method(site)
end

function choose.round_robin(site)
    return zoned(site.near and split(site) or site, in_turn)
end

function choose.least_conn(site)
    return zoned(split(site), least)
end

function choose.random(site)
    return zoned(split(site), better_of_two)
end

-- This matches nginx's algorithm, so that a client finds the same instance on each host.
function choose.ip_hash(site)
    local address, hash = ngx.var.binary_remote_addr, 89
    for n = 1, #address == 4 and 3 or #address do
        hash = (hash * 113 + address:byte(n)) % 6271
    end
    local at = hash % site.total
    for _, s in ipairs(site.servers) do
        if at < s.upto then
            return s
        end
    end
end

local function ring(site)
    local points = {}
    for _, s in ipairs(site.servers) do
        local base, previous = s.host .. "\0" .. s.port, "\0\0\0\0"
        for _ = 1, s.weight * POINTS do
            local hash = ngx.crc32_long(base .. previous)
            points[#points + 1] = { hash = hash, server = s }
            previous = string.char(hash % 256, math.floor(hash / 256) % 256, math.floor(hash / 65536) % 256, math.floor(hash / 16777216))
        end
    end
    table.sort(points, function(a, b)
        return a.hash < b.hash
    end)
    return points
end

function choose.hash(site, key)
    site.ring = site.ring or ring(site)
    local hash, low, high = ngx.crc32_long(key), 1, #site.ring + 1
    while low < high do
        local middle = math.floor((low + high) / 2)
        if site.ring[middle].hash < hash then
            low = middle + 1
        else
            high = middle
        end
    end
    return (site.ring[low] or site.ring[1]).server
end

-- exited drops a direct route that is no longer intact, and reports whether the route worked
-- until moments ago. Docker's proxy outlives the container briefly, and accepts requests that
-- then fail and cannot be retried.
local function exited(instance)
    local route = instance.peer
    if route ~= instance and not intact(route) then
        instance.peer, instance.avoided = instance, route.checked and ngx.now() + AVOIDED
    end
    return instance.avoided and ngx.now() < instance.avoided
end

-- sticky returns the instance that nginx's cookie names. If that instance is gone, a hash gives
-- the concurrent requests of a client the same successor. key is the application's cookie.
function choose.sticky(site, key, cookie)
    local s = cookie and site.pinned and site.pinned[cookie:sub(1, -3)]
    if s and not exited(s) then
        return s
    end
    key = key ~= "" and key or cookie ~= "" and cookie
    return key and choose.hash(site, key) or least(split(site))
end

-- running returns s, or another instance if the container of s has just exited.
local function running(site, s)
    if exited(s) then
        for _, other in ipairs(site.members) do
            if not exited(other) and not other.health.avoided then
                return other
            end
        end
    end
    return s
end

local function send(site, instance, request, client, checks)
    exited(instance)
    if site.observed then
        attempts.begin(site, instance, request, client, checks)
    end
    if site.tokens then
        ngx.var.supervisord_instance = site.tokens[instance.address] or ""
    end
    local s = instance.peer
    site.used[s.address] = true
    inflight.enter(instance.counter)
    local ok, err = balancer.set_current_peer(s.host, s.port)
    if not ok then
        ngx.log(ngx.ERR, "cannot send to ", s.address, ": ", err)
        return ngx.exit(ngx.ERROR)
    end
end

-- history maps the published address of each instance that was tried to its status.
-- It also returns the last address, as published and as used.
local function history()
    local tried, last, used = {}, nil, nil
    local addresses, codes = attempts.earlier()
    local statuses = codes:gmatch("[%d-]+")
    -- A request that was held starts with an attempt that has no address.
    for _ in addresses:match("^[ :]*"):gmatch(":") do
        statuses()
    end
    for address in addresses:gmatch("[%[%]%x:.]+:%d+") do
        last, used = published[address] or address, address
        tried[last] = statuses() or "-"
    end
    return tried, last, used
end

-- candidate returns an untried instance of a definition, or nil if there is none or
-- the definition lacks the asset.
local function candidate(definition, tried)
    if substitutes.lacks(definition) then
        return nil
    end
    for address, status in pairs(tried) do
        if status == "404" and definition.by_address[address] then
            return nil
        end
    end
    local servers = definition.servers
    local from = math.random(#servers)
    for n = 1, #servers do
        local s = servers[(from + n) % #servers + 1]
        if not tried[s.address] then
            return s
        end
    end
end

-- for_asset returns the instance to request an asset from. That is s, unless s is nil or
-- its definition lacks the asset. nginx retries a 404 only if it has a try left, so one
-- is granted while another definition may have the asset.
local function for_asset(site, s)
    local tried, others, viable = history(), {}, false
    for _, definition in ipairs(site.definitions) do
        local other = candidate(definition, tried)
        if other and s and definition.by_address[s.address] and not tried[s.address] then
            viable = true
        elseif other then
            others[#others + 1] = other
        end
    end
    if not viable then
        s = table.remove(others) or s
    end
    if #others > 0 then
        balancer.set_more_tries(1)
    end
    return s
end

local function wants_asset(site)
    return site.definitions and ngx.var.supervisord_asset == "1"
end

local function client_of(site)
    return site.binds and site.avoids and avoid.current_client()
end

-- pick chooses the instance that a request is sent to first. nginx calls it again
-- after a 404 for an asset.
function M.pick(name, method, key, cookie)
    local site = find(name)
    if site and site.sleep then
        site = sleep.admit(site)
    end
    if not site or #site.servers == 0 then
        return ngx.exit(ngx.DECLINED)
    end
    attempts.retried()
    site.binds = BINDS[method] or false
    local client, asset = client_of(site), wants_asset(site)
    -- A retry does not advance the rotation, which would skew the shares.
    local s = asset and balancer.get_last_failure() and for_asset(site, nil)
    if s then
        return send(site, s, queue.classify(site, true), client)
    end
    local request, checks = queue.classify(site), nil
    s = running(site, choose[method](site, key, cookie))
    if site.avoids then
        s, checks = avoid.steer(site, s, client)
    end
    if overload.is_limited(site.load, native.now()) then
        local admitted = queue.admit(site, s, request)
        if not admitted then
            return ngx.exit(ngx.DECLINED)
        elseif admitted ~= s then
            s, checks = running(site, admitted), nil
        end
    end
    return send(site, asset and for_asset(site, s) or s, request, client, checks)
end

-- call is pick for gRPC, whose requests nginx retries itself.
function M.call(name, method, key, cookie)
    if balancer.get_last_failure() then
        return M.again(name)
    end
    balancer.set_more_tries(2)
    return M.pick(name, method, key, cookie)
end

-- again chooses the instance after the one that was tried last, of those that have not
-- failed. An instance that has responded with 404 qualifies, so that the client gets
-- the application's page if the other definitions are down.
function M.again(name)
    local site = find(name)
    if not site then
        return ngx.exit(ngx.DECLINED)
    end
    attempts.retried()
    local tried, last, used = history()
    -- A custom location inherits the retries, but its upstream may be any server.
    if not site.used[used] then
        return ngx.exit(ngx.DECLINED)
    end
    local servers, from, chosen = site.servers, last and site.by_address[last], nil
    for n = 1, #site.successors do
        -- The reserve comes after the others, then an avoided instance, and an unreachable one last.
        if chosen and n > #site.members then
            break
        end
        local s = n > #servers and site.successors[n] or servers[((from and from.at or 0) + n - 1) % #servers + 1]
        local status = tried[s.address]
        -- An instance that has responded with 200 has sent X-Accel-Redirect, and has not seen the new path.
        if not status or status == "404" or status == "200" then
            chosen = s
            if not s.health.avoided then
                break
            end
        end
    end
    -- The only instance may have closed an idle connection. A request that took longer may have killed a worker.
    local is_early = ngx.now() - ngx.req.start_time() < 1
    if not chosen and is_early and tried[last] == "502" and (ngx.var.upstream_bytes_sent or ""):find("[1-9]") then
        chosen = from
    end
    if wants_asset(site) then
        chosen = for_asset(site, chosen)
    end
    if not chosen then
        return ngx.exit(ngx.DECLINED)
    end
    return send(site, chosen, queue.classify(site, true), client_of(site))
end

-- start is called when nginx reads its configuration: an active list
-- is kept.
function M.start(path, daemon)
    file = path
    -- A request's path through the modules is longer than LuaJIT compiles by default.
    jit.opt.start("maxrecord=16000", "maxsnap=2000", "maxirconst=2000")
    inflight.start()
    avoid.start()
    overload.start()
    gauge.start(daemon)
    queue.start(find)
    sleep.start(find, daemon)
    if shared:get("version") then
        return
    end
    local _, err = load()
    if err then
        ngx.log(ngx.WARN, "no list of instances yet: ", err)
    end
end

-- begin resets the counts if a worker was killed, because its requests never finish.
function M.begin(generation)
    math.randomseed(ngx.now() * 1000 + ngx.worker.pid())
    local key = "worker " .. generation .. " " .. ngx.worker.id()
    if shared:add(key, true) then
        return
    end
    inflight.reset()
end

-- answer handles the daemon's requests. A POST makes nginx reread the file. It
-- returns the checksum of the active list.
function M.answer()
    if native.unsupported then
        ngx.status = ngx.HTTP_METHOD_NOT_IMPLEMENTED
        return ngx.say(native.unsupported)
    end
    if ngx.req.get_method() == "POST" then
        local _, err = load()
        if err then
            ngx.status = 422
            return ngx.say(err)
        end
    end
    ngx.say(ngx.crc32_long(shared:get("list") or ""))
end

-- hear handles the evidence from another host's nginx, which the daemon posts.
function M.hear()
    ngx.req.read_body()
    for name, evidence in (ngx.req.get_body_data() or ""):gmatch("(%S+) ([^\n]*)\n") do
        local site = find(name)
        if site and site.avoids then
            avoid.hear(site, evidence)
        end
    end
end

-- activity responds with the activity of the sites that may sleep.
function M.activity()
    find("") -- reads the latest list
    return sleep.report(sites)
end

-- release returns the release that a service runs, for the keys of its cached responses.
function M.release(name)
    local site = find(name)
    return site and site.release or "changing"
end

-- conditions responds with the avoided instances and the queue of each observed site, as JSON.
function M.conditions()
    find("")
    local entries = {}
    for name, site in pairs(sites) do
        if site.observed then
            entries[#entries + 1] = string.format('"%s":{"avoided":%s,"queue":%s}', name, avoid.report(site), queue.report(site))
        end
    end
    ngx.say("{", table.concat(entries, ","), "}")
end

return M

-- Counts a site's requests by route and by client, and finds the groups whose share of the traffic has grown.
-- Their requests are heavy.
--
-- The tables have a fixed size, and a new group replaces one with little traffic. Workers update the
-- records without a lock, because a lost update only miscounts a request.
local bit = require "bit"
local ffi = require "ffi"
local inflight = require "supervisord_inflight"
local M = {}

-- The number of routes, and of clients, that are tracked for all sites. It is a power of 2.
local SIZE = 8192
-- The seconds over which the recent and the usual traffic are averaged.
local RECENT, USUAL = 4, 120
-- A group has grown if its recent requests exceed GROWTH times its usual share by CHANCE standard
-- deviations, plus FEW.
local GROWTH, CHANCE, FEW = 2, 3, 3
-- The seconds after an idle time in which no traffic becomes usual. A crawler may be all that a host gets.
local UNKNOWN = 8
-- A client also needs this fraction of the recent requests.
local SUBSTANTIAL = 1 / 8
-- The bytes of a path that determine its route, and the number of paths whose hashes are cached.
local PATH_BYTES, CACHED = 100, 1000

local SLASH, QUESTION_MARK, HYPHEN, PERCENT, ZERO, NINE = ("/?-%09"):byte(1, -1)

-- Workers from before a reload share the records, so a new layout needs a new name in M.start.
ffi.cdef [[
typedef struct {
    double key;
    double recent, older, at; /* the requests of about RECENT and USUAL seconds, as of a time */
    double latency, responses; /* a route's usual latency, and the responses that it rests on */
    double idle_at;            /* when a site last had no traffic */
    int requests;              /* the requests for a route, up to 2 */
    bool is_long;              /* this and the next line belong to avoid.lua */
    double late_on, answered_by, took, took_elsewhere;
} supervisord_group;
]]
local RECORD = ffi.sizeof("supervisord_group")
local routes, clients

function M.start()
    routes = ffi.cast("supervisord_group *", inflight.map("routes 2", RECORD))
    clients = ffi.cast("supervisord_group *", inflight.map("clients 2", RECORD))
end

local function mix(hash, byte)
    return bit.bxor(bit.tobit(bit.rol(hash, 5) + hash), byte)
end

-- hash_path hashes a path without the query, and with one value for all segments that look like IDs or slugs.
-- The second result takes the last segment for an ID too.
local function hash_path(path)
    local hash = 0
    local before_segment, is_id = hash, false
    for n = 1, #path do
        local byte = path:byte(n)
        if byte == QUESTION_MARK then
            break
        elseif byte == SLASH then
            hash = mix(hash, byte)
            before_segment, is_id = hash, false
        elseif byte == HYPHEN or byte == PERCENT or (byte >= ZERO and byte <= NINE) then
            hash, is_id = mix(before_segment, ZERO), true
        elseif not is_id then
            hash = mix(hash, byte)
        end
    end
    return hash, mix(before_segment, ZERO)
end

-- The loop over a path costs as much as the rest of the balancer, so each worker caches its results.
local hashes, parents, cached = {}, {}, 0

local function hashes_of(path)
    path = #path > PATH_BYTES and path:sub(1, PATH_BYTES) or path
    if not hashes[path] then
        if cached >= CACHED then
            hashes, parents, cached = {}, {}, 0
        end
        hashes[path], parents[path] = hash_path(path)
        cached = cached + 1
    end
    return hashes[path], parents[path]
end

-- age moves requests from a group's recent traffic to its usual traffic. The usual traffic is frozen
-- during an overload, whose cause would otherwise become usual.
local function age(group, now, frozen)
    local elapsed = now - group.at
    if elapsed > 0 then
        local aged = group.recent * (1 - math.exp(-elapsed / RECENT))
        group.recent, group.at = group.recent - aged, now
        if not frozen then
            group.older = group.older * math.exp(-elapsed / USUAL) + aged
        end
    end
end

local function weight(group, now)
    return (group.recent + group.older) / (1 + (now - group.at) / USUAL)
end

-- find returns the record of a key, which has two possible places.
local function find(records, key, now)
    local one = records + bit.band(bit.bxor(key, bit.rshift(key, 13)), SIZE - 1)
    if one.key == key then
        return one
    end
    local other = records + bit.band(bit.bxor(bit.rshift(key, 7), bit.rshift(key, 19)), SIZE - 1)
    if other.key == key then
        return other
    end
    local record = weight(one, now) <= weight(other, now) and one or other
    ffi.fill(record, RECORD)
    record.key, record.at = key, now
    return record
end

-- has_grown compares shares, so a surge of all traffic makes no group grow, and neither does a proxy's address.
local function has_grown(all, group)
    local usual = all.recent * group.older / (all.older + 1)
    return group.recent > GROWTH * usual + CHANCE * math.sqrt(usual) + FEW
end

local function is_heavy_client(all, client)
    return client.recent >= SUBSTANTIAL * all.recent and has_grown(all, client)
end

-- cause returns "client" or "route" if that group of a request has grown, and otherwise false. all is the site's traffic.
function M.cause(all, route, client)
    return is_heavy_client(all, client) and "client" or has_grown(all, route) and "route"
end

-- rate returns a group's recent requests per second.
function M.rate(group)
    return group.recent / RECENT
end

local function find_route(seed, method, hash, now)
    return find(routes, mix(mix(bit.bxor(hash, seed), #method), method:byte()), now)
end

-- route returns the record of a request's route on the site with a seed. An ID may look like a word, so the last
-- segment of a path counts as an ID on the first request for it. is_repeated is set if this request was counted before.
function M.route(seed, method, path, now, is_repeated)
    local hash, parent = hashes_of(path)
    local route = find_route(seed, method, hash, now)
    if route.requests < 2 then
        route.requests = route.requests + (is_repeated and 0 or 1)
        return route.requests < 2 and find_route(seed, method, parent, now) or route
    end
    return route
end

-- client returns the record of a client's hash on the site with a seed.
function M.client(seed, hash, now)
    return find(clients, bit.bxor(seed, hash), now)
end

-- count records a request. A client that has grown does not make its routes grow, which others may use too.
function M.count(all, route, client, now, frozen)
    if weight(all, now) < 1 then
        all.idle_at = now
    end
    frozen = frozen or now - all.idle_at < UNKNOWN
    age(all, now, frozen)
    age(route, now, frozen)
    age(client, now, frozen)
    all.recent, client.recent = all.recent + 1, client.recent + 1
    if not is_heavy_client(all, client) then
        route.recent = route.recent + 1
    end
end

return M

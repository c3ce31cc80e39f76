-- Keeps requests away from an instance that fails, hangs or is far slower than its siblings.
--
-- Each instance has a score, which is a cumulative sum test. A bad request adds the logarithm of how
-- much likelier it is on a broken instance than on the siblings, and a good one subtracts 1. So four
-- failures suffice if the siblings have none, and no number suffices if the siblings fail too.
--
-- Good requests would hide an instance that fails only now and then, so a second test looks at where a site's
-- errors occur. An instance is flaky if it has nearly all of them, although it gets only its share of the requests.
-- That does not hold if the site binds clients or keys to instances, so such a site has no second test.
--
-- The hosts pool their evidence through strikes.lua, so a score follows the requests of all hosts. Other hosts
-- cannot lower the part of a score that this host has seen itself, because the fault may be in its network.
-- The hosts take turns to test an avoided instance.
--
-- internal/ingress/avoid has the same tests for an nginx without Lua, and TestRulesAgree compares them.
--
-- Workers update the records without a lock. A lost update delays a decision by one request.
local ffi = require "ffi"
local inflight = require "supervisord_inflight"
local now = require("supervisord_native").now
local overload = require "supervisord_overload"
local strikes = require "supervisord_strikes"
local M = {}

-- The scores at which an instance is avoided.
local LIMIT, TRIAL_LIMIT = 15, 11
-- The fractions of bad requests that are assumed of a broken instance, and at least of a good one.
local BROKEN, USUAL = 0.5, 0.01
local NEARLY_ALL = 0.9
-- The score at which an instance is flaky, and the fraction of errors below which it is not.
local FLAKY_LIMIT, RARE = 12, 0.03
-- The worth of a good response of a flaky instance, whose errors are far apart.
local FLAKY_WORTH = 0.25
-- A request is late after LATE_FACTOR times the siblings' latency plus LATE_EXCESS seconds.
local LATE_FACTOR, LATE_EXCESS = 5, 0.5
-- The excess while heavy requests are limited. They then fill the workers of each healthy instance in turn.
local CROWDED_EXCESS = 3
-- The seconds after which a late request counts as hanging.
local HANGS_AFTER = 10
-- The errors in a row with which a slow instance counts as failing.
local FAILING = 3
-- The seconds between the requests that test an avoided instance.
local PAUSES = { 1, 3, 6, 12, 24, 30 }
-- The seconds over which the hosts spread the start of a test, so that the first can call off the others.
local TURN = 0.25
-- The seconds for which a test waits for a GET of a page, and for another client than those that failed.
local AWAIT_PAGE, AWAIT_CLIENT = 3, 30
-- The seconds after which evidence expires.
local MEMORY = 300
-- The number of siblings to compare. If there are more, this many are sampled.
local COMPARED = 8
-- The numbers of good responses after which an instance is warm, and after which it has proved itself.
local WARM, PROVEN = 10, 100
-- The requests in flight from which an instance may have a queue.
local QUEUE = 4

local ERRORS, HANGS, SLOW = 1, 2, 3
local SYMPTOMS = { "errors", "hangs", "slow" }

-- Workers from before a reload share the records, so a new layout needs a new name in M.start.
ffi.cdef [[
typedef struct { double lately, now; } supervisord_fraction; /* of about the last 32 and 4 requests */
typedef struct {
    double score, latency;
    double own;            /* the score from this host's requests alone */
    supervisord_fraction failed, late;
    double good_began;     /* when the latest good request was sent */
    double good, proof;    /* good responses: in total, and since the last avoidance */
    double route;          /* the hash of a failed route that no sibling has tried since, or 0 */
    double sender;         /* the same for the client of that request, which may vary its paths */
    double since, test_at; /* since is 0 unless the instance was avoided and still has a score */
    double bad_at, struck_at, lasted, tests, hurt, symptom;
    double usual;          /* the siblings' latency before the avoidance */
    double clients[3];     /* the last bound clients with a bad request */
    double responses, errors, errors_in_a_row;
    /* The errors since the instance last had only rare ones, and the counters before the first of them. */
    struct { double credit, errors, from, site_from, others_errors_from; } flaky;
    bool avoided, is_flaky;
} supervisord_health;
]]
local SIZE = ffi.sizeof("supervisord_health")
local uintptr = ffi.typeof("uintptr_t")
local records

function M.start()
    records = ffi.cast("supervisord_health *", inflight.map("health 4", SIZE))
end

-- record returns the record of an instance's published address.
function M.record(address)
    return records + inflight.index(address)
end

-- forget clears the record of an address that a new instance has taken.
function M.forget(address)
    ffi.fill(M.record(address), SIZE)
end

local function acquit(h)
    h.avoided, h.is_flaky = false, false
    h.score, h.own, h.since, h.lasted, h.tests, h.hurt = 0, 0, 0, 0, 0, 0
    h.clients[0], h.clients[1], h.clients[2] = 0, 0, 0
end

local function limit_of(s)
    return s.trial and TRIAL_LIMIT or LIMIT
end

-- siblings returns some of the other instances of a site for which accept returns true. The list starts
-- at a random instance, so that ties are broken evenly.
local function siblings(site, s, accept)
    local all, found = site.members, {}
    local from = math.random(#all)
    for n = 1, #all do
        local other = all[(from + n) % #all + 1]
        if other.address ~= s.address and (not accept or accept(other)) then
            found[#found + 1] = other
            if #found == COMPARED then
                break
            end
        end
    end
    return found
end

local function lowest(instances, value)
    local best, least = nil, math.huge
    for _, s in ipairs(instances) do
        local x = value(s)
        if x < least then
            best, least = s, x
        end
    end
    return best
end

-- fading discounts the failures of an instance that has had none for a while, as an idle one.
local function fading(h)
    return math.max(0, 1 - (now() - h.bad_at) / MEMORY)
end

-- fraction_of returns an instance's fraction of requests that could explain a symptom elsewhere. Long polls
-- are late on every instance, so late requests explain errors only if nearly all are late.
local function fraction_of(h, symptom, period)
    local late = (symptom ~= ERRORS or h.late.now > NEARLY_ALL) and h.late[period] or 0
    return (h.failed[period] + late) * fading(h)
end

local function bad_now(s, symptom)
    return fraction_of(s.health, symptom, "now")
end

local function bad_lately(s, symptom)
    return math.max(bad_now(s, symptom), fraction_of(s.health, symptom, "lately"))
end

-- baseline returns the mean fraction of bad requests in the better half of the siblings, since others
-- may be sick too. It returns 1 if there are none.
local function baseline(site, s, fraction, symptom)
    local all = siblings(site, s)
    for n, other in ipairs(all) do
        all[n] = fraction(other, symptom)
    end
    table.sort(all)
    local half, sum = math.max(1, math.floor(#all / 2)), 0
    for n = 1, half do
        sum = sum + (all[n] or 1)
    end
    return sum / half
end

local function in_service(s)
    return not s.health.avoided
end

local function is_witness(s)
    return in_service(s) and s.health.good >= WARM
end

-- usual_latency returns the mean latency of the siblings, or infinity if none has shown one.
local function usual_latency(site, s)
    if s.usual_at ~= now() then
        local all, sum = siblings(site, s, is_witness), 0
        for _, other in ipairs(all) do
            sum = sum + other.health.latency
        end
        s.usual, s.usual_at = #all > 0 and sum / #all or math.huge, now()
    end
    return s.usual
end

local function id_of(s)
    return tonumber(ffi.cast(uintptr, s.health))
end

-- learn_route records the latency of a route's latest response, and of the latest from another instance than that.
local function learn_route(attempt)
    local route, instance = attempt.route, id_of(attempt.instance)
    route.took_elsewhere = route.answered_by == instance and route.took_elsewhere or route.took
    route.answered_by, route.took = instance, now() - attempt.began
end

-- is_late compares an attempt with the siblings' requests in general, and with their latest on its route.
local function is_late(attempt)
    local allowed = overload.is_crowded(attempt.site.load, now()) and CROWDED_EXCESS or LATE_EXCESS
    local excess, route = now() - attempt.began - allowed, attempt.route
    if excess <= 0 then
        return false
    end
    local on_sibling = route.answered_by == id_of(attempt.instance) and route.took_elsewhere or route.took
    return excess > LATE_FACTOR * math.max(on_sibling, usual_latency(attempt.site, attempt.instance))
end

-- current_route returns a hash of the request's method and path, without the segments that have digits.
local function current_route()
    local path = (ngx.var.uri or ""):sub(1, 200):gsub("/[^/%d]*%d[^/]*", "/")
    return 1 + ngx.crc32_short(ngx.req.get_method() .. path)
end

local function is_asset()
    return ngx.var.supervisord_asset == "1"
end

local function has_failed_for(h, client)
    return client and (client == h.clients[0] or client == h.clients[1] or client == h.clients[2])
end

local function add_client(h, client)
    h.clients[0], h.clients[1], h.clients[2] = client or 0, h.clients[0], h.clients[1]
end

-- tell passes evidence on an instance to M.hear of the other hosts. attempt may be nil.
local function tell(site, s, kind, amount, attempt)
    local age, client = attempt and now() - attempt.began or 0, attempt and attempt.client or 0
    strikes.tell("%s %s %s %.3f %.3f %.0f %.0f %.0f\n", site.name, s.address, kind, amount, age, client, s.health.route, s.health.sender)
end

-- schedule_test gives the next test to another host than the one that has just acted, if another has a request for it.
local function schedule_test(h, is_heard)
    local turn = is_heard and math.random() * TURN or strikes.are_heard() and 2 * TURN or 0
    h.test_at = now() + PAUSES[math.min(h.tests + 1, #PAUSES)] + turn
end

local function take_out(site, s, is_heard)
    local h = s.health
    if h.since == 0 then
        h.since, h.usual = now(), usual_latency(site, s)
    end
    h.avoided, h.proof = true, 0
    schedule_test(h, is_heard)
end

-- show records a symptom. A release has more time for a slow start than for errors, so a stray error does not replace that.
local function show(h, symptom)
    local is_stray = symptom == ERRORS and h.symptom == SLOW and h.errors_in_a_row < FAILING
    -- Whether a late request is slow or hangs shows only later.
    local may_hang = symptom == SLOW and h.symptom == HANGS
    if h.hurt == 0 or not (is_stray or may_hang) then
        h.symptom = symptom
    end
end

-- strike counts a bad request against its instance, and returns the weight unless there is none. heard is the
-- weight that another host has given to its request, or nil.
local function strike(attempt, symptom, heard)
    local site, s = attempt.site, attempt.instance
    local h = s.health
    if not h.avoided and now() - h.struck_at > MEMORY then
        acquit(h)
    end
    -- A bound client can aim all of its bad requests at one instance.
    if has_failed_for(h, attempt.client) then
        return
    end
    local weight = math.min(heard or LIMIT, math.log(BROKEN / math.max(USUAL, baseline(site, s, bad_lately, symptom))))
    if weight <= 0 then
        return
    end
    add_client(h, attempt.client)
    show(h, symptom)
    h.score, h.struck_at = math.min(limit_of(s), h.score + weight), now()
    if not heard then
        h.own, h.hurt = math.min(limit_of(s), h.own + weight), h.hurt + 1
    end
    -- A stray error of an instance that is recovering proves nothing.
    if h.since > 0 and h.score >= limit_of(s) and attempt.began >= h.since + PAUSES[1] then
        h.lasted = math.max(h.lasted, attempt.began - h.since)
    end
    if not h.avoided and h.score >= limit_of(s) and #siblings(site, s, in_service) > 0 then
        take_out(site, s, heard)
    end
    return weight
end

-- Other hosts report only the requests around a strike, which would distort the longer period.
local function count_bad(h, f, is_heard)
    f.now = f.now + (1 - f.now) / 4
    -- An outage must not hide the instance that fails to recover from it.
    if f.now < NEARLY_ALL and not is_heard then
        f.lately = f.lately + (1 - f.lately) / 32
    end
    h.bad_at = now()
end

local function count_good(f, is_heard)
    -- The addend prevents denormal numbers, which are slow.
    f.now = f.now * (3 / 4) + 1e-12
    if not is_heard then
        f.lately = f.lately * (31 / 32) + 1e-12
    end
end

-- is_long reports whether an attempt's route has been late on another instance too, and quick on none since.
local function is_long(attempt)
    local route, instance = attempt.route, id_of(attempt.instance)
    route.is_long = route.is_long or (route.late_on ~= 0 and route.late_on ~= instance)
    route.late_on = instance
    return route.is_long
end

local function on_late(attempt)
    local h = attempt.instance.health
    attempt.late = true
    count_bad(h, h.late)
    -- If a later request was quick, this one is a report or a long poll.
    local weight = not is_long(attempt) and h.good_began < attempt.began and strike(attempt, SLOW)
    if weight then
        tell(attempt.site, attempt.instance, "slow", weight, attempt)
    end
end

-- flaky_score adds an error to an instance's series, and returns the logarithm of how much likelier the series
-- is if the instance has nearly all errors than if it has its share of them.
local function flaky_score(site, h)
    local f, q = h.flaky, site.load
    if f.credit <= 0 then
        f.credit, f.errors, f.from, f.site_from = 0, 0, h.responses - 1, q.responses - 1
        f.others_errors_from = q.errors - h.errors
    end
    f.credit, f.errors = math.min(FLAKY_LIMIT, f.credit + 1), f.errors + 1
    local share, others_errors = (h.responses - f.from) / (q.responses - f.site_from), q.errors - h.errors - f.others_errors_from
    local against = others_errors > 0 and others_errors * math.log((1 - NEARLY_ALL) / math.max(1 - share, 1 - NEARLY_ALL)) or 0
    local score = f.errors * math.log(NEARLY_ALL / share) + against
    if score < 0 and others_errors > 0 then
        f.credit = 0
    end
    return score
end

local function check_flaky(attempt)
    local site, s = attempt.site, attempt.instance
    local h = s.health
    if flaky_score(site, h) >= FLAKY_LIMIT and h.since == 0 and #siblings(site, s, in_service) > 0 then
        h.is_flaky, h.symptom, h.score, h.own = true, ERRORS, limit_of(s), limit_of(s)
        h.hurt, h.struck_at, h.flaky.credit = h.flaky.errors, now(), 0
        take_out(site, s)
    end
end

local function on_error(attempt)
    local h = attempt.instance.health
    count_bad(h, h.failed)
    if attempt.checks then
        -- The route fails on the best sibling too.
        if attempt.checks.health.score > 0 then
            tell(attempt.site, attempt.checks, "good", LIMIT)
        end
        return acquit(attempt.checks.health)
    end
    local weight = strike(attempt, ERRORS)
    if not attempt.client then
        check_flaky(attempt)
    end
    if h.score > 0 and not attempt.client then
        h.route, h.sender = current_route(), M.current_client()
    end
    if weight then
        tell(attempt.site, attempt.instance, "error", weight, attempt)
    end
end

-- relieve lowers a score for a good response. The score stays high, so the next bad request takes the instance out again.
local function relieve(s, worth, is_heard)
    local h = s.health
    worth = h.is_flaky and FLAKY_WORTH * worth or worth
    if not is_heard then
        h.own = math.max(0, h.own - worth)
    end
    h.score = math.max(h.own, h.score - worth)
    h.avoided = h.avoided and is_heard and h.own >= limit_of(s) or false
    if h.score <= 0 then
        acquit(h)
    end
end

local function on_good(attempt)
    local h = attempt.instance.health
    count_good(h.late)
    attempt.route.late_on, attempt.route.is_long = 0, false
    -- A broken application may still serve files. Matching the path is too slow to do it always.
    local in_doubt = h.score > 0 or h.late.lately > USUAL or h.proof < PROVEN
    local worth = in_doubt and is_asset() and 0.1 or 1
    h.good, h.proof = h.good + worth, h.proof + worth
    if worth == 1 and attempt.began > h.good_began then
        h.good_began = attempt.began
    end
    if h.score > 0 and attempt.began > h.since then
        relieve(attempt.instance, worth)
        tell(attempt.site, attempt.instance, "good", worth, attempt)
    end
end

-- hear applies a line of tell from another host. It ignores an instance or a kind that this host lacks.
function M.hear(site, line)
    local address, kind, amount, age, client, route, sender = line:match("^(%S+) (%l+) (%d+%.%d+) (%d+%.%d+) (%d+) (%d+) (%d+)")
    local s = lowest(site.members, function(member)
        return member.address == address and 0 or math.huge
    end)
    if not s then
        return
    end
    local h = s.health
    local attempt = { site = site, instance = s, began = now() - tonumber(age), client = client ~= "0" and tonumber(client) }
    amount = tonumber(amount)
    if kind == "error" then
        count_bad(h, h.failed, true)
        if strike(attempt, ERRORS, amount) then
            h.route, h.sender = tonumber(route), tonumber(sender)
        end
    elseif kind == "slow" then
        count_bad(h, h.late, true)
        if h.good_began < attempt.began then
            strike(attempt, SLOW, amount)
        end
    elseif kind == "good" then
        count_good(h.failed, true)
        count_good(h.late, true)
        if h.score > 0 and attempt.began > h.since then
            relieve(s, amount, true)
        end
    elseif kind == "test" and h.avoided then
        -- Two hosts may have made the same test.
        h.tests = h.tests + (amount > h.tests and 1 or 0)
        schedule_test(h, true)
    end
end

-- learn_latency follows the quicker responses, so that a few slow reports hardly change the result.
local function learn_latency(h, took)
    local change = math.min(took, 2 * h.latency + 0.1) - h.latency
    h.latency = h.latency + change * (change < 0 and 0.25 or 0.1) + 1e-9
end

-- answered judges the response to an attempt. nginx's own 502 and 504 count as responses.
function M.answered(attempt, status)
    local h = attempt.instance.health
    h.responses = h.responses + 1
    h.errors = h.errors + (status >= 500 and 1 or 0)
    h.errors_in_a_row = status >= 500 and h.errors_in_a_row + 1 or 0
    if not attempt.site.avoids then
        return
    elseif status >= 500 then
        if attempt.late then
            show(h, status == ngx.HTTP_GATEWAY_TIMEOUT and HANGS or ERRORS)
        else
            on_error(attempt)
        end
        return
    end
    count_good(h.failed)
    h.flaky.credit = math.max(0, h.flaky.credit - RARE)
    learn_latency(h, now() - attempt.began)
    learn_route(attempt)
    if not attempt.late and not is_late(attempt) then
        return on_good(attempt)
    elseif not attempt.late then
        on_late(attempt)
    end
    if h.symptom == HANGS then
        h.symptom = SLOW
    end
    if h.good < WARM then
        h.test_at = now() -- a cold instance needs requests to get faster
    end
end

-- unanswered judges an attempt that still has no response. It runs outside of the request.
function M.unanswered(attempt, abandoned)
    if not attempt.late and attempt.site.avoids and is_late(attempt) then
        on_late(attempt)
    end
    local h = attempt.instance.health
    local hopeless = abandoned or now() - attempt.began > HANGS_AFTER
    -- The last instance in service has no sibling to be later than, but its hanging requests acquit the others.
    if hopeless and not attempt.late and h.good_began < attempt.began and usual_latency(attempt.site, attempt.instance) == math.huge then
        attempt.late = true
        count_bad(h, h.late)
    end
    if attempt.late and hopeless and h.symptom == SLOW and h.good_began < attempt.began then
        h.symptom = HANGS
    end
end

-- has_broken_twin reports whether another instance of the same trial is avoided for failing.
local function has_broken_twin(s)
    for _, twin in ipairs(s.trial) do
        if twin.health.avoided and twin.health.symptom ~= SLOW and twin.health.good < WARM then
            return true
        end
    end
    return false
end

-- is_rationed reports whether an unproven instance has all the requests that it may get. On a busy
-- site, hundreds would otherwise be under way before the first one fails.
local function is_rationed(s)
    local h = s.health
    if s.trial and h.good < 1 and has_broken_twin(s) then
        return true
    end
    local unproven = (s.trial or h.since > 0) and h.proof < PROVEN
    return unproven and inflight.count(s.counter) > h.proof + (h.since == 0 and h.hurt or 0)
end

function M.is_free(s)
    return in_service(s) and not is_rationed(s)
end
local is_free = M.is_free

local function load_of(s)
    -- A canary gets more than its share only if no other instance is left.
    return inflight.count(s.counter) + (s.canary and 1e6 or 0)
end

-- successor returns the instance for a bound client, which is the same on every host.
local function successor(site, client)
    return lowest(site.members, function(s)
        local rank = tonumber(ngx.md5(client .. s.address):sub(1, 8), 16) + (s.canary and 2 ^ 32 or 0)
        return in_service(s) and rank or math.huge
    end)
end

local function may_test(h, client)
    local overdue = now() - h.test_at
    if overdue < (has_failed_for(h, client) and AWAIT_CLIENT or 0) then
        return false
    end
    return overdue >= AWAIT_PAGE or (ngx.req.get_method() == "GET" and not is_asset())
end

-- instead_of returns the instance that takes a request in place of an avoided one, which may be s itself.
local function instead_of(site, s, client)
    local h = s.health
    if baseline(site, s, bad_now, h.symptom) >= BROKEN then
        acquit(h)
        return s
    elseif may_test(h, client) then
        h.tests = h.tests + 1
        schedule_test(h)
        tell(site, s, "test", h.tests)
        return s
    end
    local other = client and successor(site, client)
        or lowest(siblings(site, s, is_free), load_of)
        or lowest(siblings(site, s, in_service), load_of)
    if not other then
        return s
    end
    -- If nginx cannot hold the excess, losing it is better than a queue in which every request times out.
    local overloaded = inflight.count(other.counter) >= QUEUE and other.health.latency > 2 * h.usual + LATE_EXCESS
    return overloaded and ngx.var.supervisord_queue == "" and s or other
end

-- current_client returns a hash of the client's address. An IPv6 /64 network counts as one client.
function M.current_client()
    return 1 + ngx.crc32_short(ngx.var.binary_remote_addr:sub(1, 8))
end

-- repeats_failure reports whether a request is the first with the route, or from the client, of an instance's last error.
local function repeats_failure(h)
    if h.route == current_route() then
        h.route = 0
    elseif h.sender == M.current_client() then
        h.sender = 0
    else
        return false
    end
    return true
end

-- steer returns the instance for a request for which the site's method has chosen s. client is set if the
-- method binds clients. The second result is s, if the request tries a route on a sibling that has failed on s.
function M.steer(site, s, client)
    local h = s.health
    if h.route ~= 0 then
        if h.score == 0 and h.flaky.credit == 0 then
            h.route = 0
        elseif repeats_failure(h) then
            local other = lowest(siblings(site, s, is_free), bad_lately)
            if other then
                return other, s
            end
        end
    end
    if h.avoided then
        return instead_of(site, s, client)
    elseif not client and is_rationed(s) then
        -- Requests from before a recovery may hang for a minute, so they must not use up the ration.
        if h.since > 0 and now() > h.test_at then
            h.test_at = now() + PAUSES[1]
            return s
        end
        return lowest(siblings(site, s, is_free), load_of) or s
    end
    return s
end

local function is_reported(site, s)
    local h = s.health
    -- An instance that passes one test may fail the next request.
    local recent = now() - h.struck_at < (h.avoided and MEMORY or PAUSES[2])
    -- The hosts whose requests were hurt report the instance.
    return h.since > 0 and h.hurt > 0 and recent and baseline(site, s, bad_now, h.symptom) < BROKEN
end

-- report returns the avoided instances of a site, as JSON.
function M.report(site)
    local avoided = {}
    for _, s in ipairs(site.members) do
        if is_reported(site, s) then
            local h = s.health
            avoided[#avoided + 1] = string.format('"%s":{"symptom":"%s","hurt":%d,"seconds":%.3f}',
                s.address, SYMPTOMS[h.symptom], h.hurt, h.lasted)
        end
    end
    return "{" .. table.concat(avoided, ",") .. "}"
end

return M

-- Decides whether a site whose requests are late is full. Latency alone cannot show that, because a
-- dependency may be slow, and holding requests would then only delay them. The evidence is one of these:
--
--   QUEUE    The daemon finds connections in the instances' accept queues, and they may be nginx's own.
--   CPU      The daemon finds the instances short of CPU, which they were not while requests were in time.
--   WORKERS  The instances complete just the work that their declared workers can do, and more arrives.
--   LOSS     Responses got slower until most clients gave up, so there is little left to lose.
local ffi = require "ffi"
local M = { QUEUE = 1, CPU = 2, WORKERS = 3, LOSS = 4 }

-- The measurements in a row that must find the instances full, and the seconds for which they are valid.
local IN_A_ROW, FRESH = 3, 1.5
-- The seconds of a full CPU after which requests in time show that something else uses that CPU.
local BACKGROUND = 8
-- The range of the declared workers' utilization in which they are the limit.
local LEAST_BUSY, MOST_BUSY = 0.75, 1.6
-- The seconds of work that those workers must be behind, and the fraction of their capacity that counts as chance.
local BEHIND, SLACK = 0.4, 0.1
-- The factor by which requests must exceed their usual rate.
local OUTRUN = 1.2
-- The factor by which requests outrun the responses in a surge, and the responses per second below which that is chance.
local SURGE, SURGE_RATE = 1.5, 5
-- The workers are idle if their utilization is this many standard deviations below LEAST_BUSY.
local CHANCE = 1.5
-- The fractions of clients that give up from which a site is losing clients, and from which that is evidence.
local LOSING, DESERTED = 0.5, 0.75
-- The number of clients over which that fraction is averaged.
local LEAVING_MEMORY = 16
-- The late responses that precede such a loss if its cause is a queue. An outage has none.
local SLOWED = 6
-- A limit costs throughput if it leaves less than this fraction, and this many times the square root less.
local COLLAPSE, COLLAPSE_CHANCE = 0.5, 2.5
-- The seconds over which the usual rate is averaged.
local RATE_MEMORY = 30
-- The multiple of the time after which clients leave from which a client counts as patient.
local PATIENT = 1.2

ffi.cdef [[
typedef struct {
    double measured_at, full, full_since, in_a_row; /* full is the latest result, which in_a_row measurements had */
    double queued_at, short_at, shorts;             /* shorts counts the latest measurements that were evidence */
    double busy, site_responses;                    /* all hosts' rates; see M.measured */
    double behind;                                  /* the seconds of work that the declared workers have not done */
    double responses_before;                        /* see M.limited */
    double at, responses, work, offered_work;       /* this host's rates of about the last second, as of a time */
    double usual_count, usual_span, arrived_at;     /* an instance's requests and the seconds while the site was calm */
    double leaving, patience;
    double slowed;                                  /* the late responses before clients gave up */
    bool is_background;
} supervisord_evidence;
]]

local function age(e, now)
    if now > e.at then
        local kept = math.exp(e.at - now)
        e.at, e.responses = now, kept * e.responses
        e.work, e.offered_work = kept * e.work, kept * e.offered_work
    end
end

-- arrived and answered record a request and a response. The work is the seconds that the request usually takes.
-- share is the part of the request that falls to one instance.
function M.arrived(e, now, work, share, is_calm)
    age(e, now)
    if is_calm then
        local gap = e.arrived_at > 0 and math.min(now - e.arrived_at, RATE_MEMORY) or 1
        local kept = 1 - gap / RATE_MEMORY
        e.usual_count, e.usual_span = kept * e.usual_count + share, kept * e.usual_span + gap
    end
    e.offered_work, e.arrived_at = e.offered_work + work, now
end

function M.answered(e, now, work, is_late)
    if is_late and e.leaving < LOSING then
        e.slowed = e.slowed + 1
    end
    age(e, now)
    e.responses, e.work = e.responses + 1, e.work + work
end

-- rates returns this host's responses, the work in them, and the work in its requests, all per second.
function M.rates(e, now)
    age(e, now)
    return e.responses, e.work, e.offered_work
end

-- throughput returns the responses per second that each of some instances can give to this host at least.
function M.throughput(e, now, instances)
    age(e, now)
    return math.max(e.responses / instances, e.usual_count / e.usual_span)
end

local RESULTS = { no = 0, queue = M.QUEUE, cpu = M.CPU }

-- measured records a measurement of the daemon. Its field full is "queue", "cpu" or "no". responses is the sum of
-- all hosts' rates, and busy and offered are the sums of their work as fractions of the declared workers, or 0.
function M.measured(e, now, measurement, is_calm)
    local full = RESULTS[measurement.full] or 0
    if full ~= e.full then
        e.full, e.full_since, e.in_a_row = full, now, 0
    end
    e.in_a_row = now - e.measured_at < FRESH and e.in_a_row + 1 or 1
    local undone = (measurement.offered - math.max(1, measurement.busy) - SLACK) * math.min(FRESH, now - e.measured_at)
    e.behind = math.max(0, math.min(2 * BEHIND, e.behind + undone))
    e.measured_at, e.busy, e.site_responses = now, measurement.busy, measurement.responses
    e.full_since = is_calm and e.full_since or now
    if full == M.CPU and now - e.full_since > BACKGROUND then
        e.is_background = true
    elseif full == 0 and (is_calm or e.in_a_row >= IN_A_ROW) then
        e.is_background = false
    end
    local is_short = full == M.QUEUE or (full == M.CPU and not e.is_background)
    e.shorts = is_short and e.shorts + 1 or 0
    e.short_at = e.shorts >= IN_A_ROW and now or e.short_at
    e.queued_at = full == M.QUEUE and e.in_a_row >= IN_A_ROW and now or e.queued_at
end

function M.is_queued(e, now)
    return now - e.queued_at < FRESH
end

-- ended records whether a client that was among the longest-waiting has given up.
function M.ended(e, has_left)
    -- The addend prevents denormal numbers, which are slow.
    e.leaving = e.leaving + ((has_left and 1 or 1e-12) - e.leaving) / LEAVING_MEMORY
end

-- left records how long a client has waited for an instance whose requests have no limit.
function M.left(e, seconds)
    e.patience = e.patience == 0 and seconds or e.patience + (seconds - e.patience) / LEAVING_MEMORY
end

-- is_patient reports whether a client that has waited for some seconds is more patient than those that left.
function M.is_patient(e, seconds)
    return seconds > PATIENT * e.patience
end

-- limited records the throughput with which a limit is compared.
function M.limited(e)
    e.responses_before = e.site_responses
end

-- has_lost_throughput reports whether all hosts get far fewer responses than before the limit, also allowing for chance.
function M.has_lost_throughput(e)
    local before = e.responses_before
    return e.site_responses < math.min(COLLAPSE * before, before - COLLAPSE_CHANCE * math.sqrt(before))
end

-- calmed records that requests are in time again.
function M.calmed(e)
    e.slowed = 0
end

-- is_losing reports whether most of the longest-waiting clients give up.
function M.is_losing(e)
    return e.leaving > LOSING
end

local function utilization(e, now)
    return now - e.measured_at < FRESH and e.busy or 0
end

local function loses_clients(e, fraction)
    return e.slowed >= SLOWED and e.leaving > fraction
end

-- is_outrun reports whether requests arrive much faster than they are served.
function M.is_outrun(e)
    return e.offered_work > SURGE * e.work and e.responses > SURGE_RATE
end

local function has_risen(e, rate, instances)
    local usual = instances * e.usual_count / e.usual_span
    return rate > OUTRUN * usual + math.sqrt(usual)
end

-- find returns QUEUE or LOSS if that shows a site to be full, and otherwise nil.
function M.find(e, now)
    return (M.is_queued(e, now) and M.QUEUE) or (loses_clients(e, DESERTED) and M.LOSS) or nil
end

-- find_in_surge returns CPU, WORKERS or nil. Those can have other causes than requests, so they need more
-- requests per second than is usual for the instances in service.
function M.find_in_surge(e, now, rate, instances)
    if not has_risen(e, rate, instances) then
        return nil
    elseif now - e.short_at < FRESH then
        return M.CPU
    end
    local busy = utilization(e, now)
    local are_busy = busy > LEAST_BUSY and busy < MOST_BUSY
    return are_busy and e.behind > BEHIND and M.WORKERS or nil
end

-- lasts reports whether a site that was found full for a reason is still full, now that its requests are limited.
function M.lasts(e, now, reason)
    if loses_clients(e, LOSING) then
        return true
    elseif reason == M.WORKERS then
        local busy = utilization(e, now)
        return busy > 0 and busy > LEAST_BUSY - CHANCE * math.sqrt(busy / (e.site_responses + 1))
    end
    return now - e.short_at < 2 * FRESH
end

return M

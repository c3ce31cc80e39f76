-- Decides whether a site whose requests are late is full. Latency alone cannot show that, because a
-- dependency may be slow, and holding requests would then only delay them. The evidence is one of these:
--
--   QUEUE    The daemon finds connections in the instances' accept queues.
--   CPU      The daemon finds the instances short of CPU, which they were not while requests were in time.
--   WORKERS  The instances complete just the work that their declared workers can do, and more arrives.
--   LOSS     Responses got slower until most clients gave up, so there is little left to lose.
local ffi = require "ffi"
local M = { QUEUE = 1, CPU = 2, WORKERS = 3, LOSS = 4 }

-- The measurements in a row that must find the instances full, and the seconds for which they are valid.
local IN_A_ROW, FRESH = 3, 1.5
-- The same number if no response has been late. A busy site is full now and then, also during an outage.
local IN_AN_OUTAGE = 8
-- The seconds of a full CPU after which requests in time show that something else uses that CPU.
local BACKGROUND = 8
-- The range of the declared workers' utilization in which they are the limit.
local LEAST_BUSY, MOST_BUSY = 0.75, 1.6
-- The seconds for which more work than that shows that in_flight is only a threshold for scaling.
local THRESHOLD_FOR = 300
-- The factor by which requests must exceed what those workers can serve.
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
-- A client that is served after this range of multiples of the others' patience shows that those are
-- merely impatient. That holds for PATIENT_FOR seconds, or until the latency outgrows the range.
local PATIENT_FROM, PATIENT_TO, PATIENT_FOR = 1.2, 2, 30

ffi.cdef [[
typedef struct {
    double measured_at, full, full_since, in_a_row; /* full is the latest result, which in_a_row measurements had */
    double queued_at, short_at, shorts;             /* shorts counts the latest measurements that were evidence */
    double exceeded_at;
    double busy, offered, site_responses;           /* all hosts' rates; see M.measured */
    double at, responses, work, offered_work;       /* this host's rates of about the last second, as of a time */
    double leaving, patience, patient_at, patient_for;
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
function M.arrived(e, now, work)
    age(e, now)
    e.offered_work = e.offered_work + work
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

local RESULTS = { no = 0, queue = M.QUEUE, cpu = M.CPU }

-- measured records a measurement of the daemon. Its field full is "queue", "cpu" or "no". responses is the sum of
-- all hosts' rates, and busy and offered are the sums of their work as fractions of the declared workers, or 0.
function M.measured(e, now, measurement, is_calm)
    local full = RESULTS[measurement.full] or 0
    if full ~= e.full then
        e.full, e.full_since, e.in_a_row = full, now, 0
    end
    e.in_a_row = now - e.measured_at < FRESH and e.in_a_row + 1 or 1
    e.measured_at = now
    e.busy, e.offered, e.site_responses = measurement.busy, measurement.offered, measurement.responses
    e.exceeded_at = is_calm and e.busy > MOST_BUSY and now or e.exceeded_at
    e.full_since = is_calm and e.full_since or now
    if full == M.CPU and now - e.full_since > BACKGROUND then
        e.is_background = true
    elseif full == 0 and (is_calm or e.in_a_row >= IN_A_ROW) then
        e.is_background = false
    end
    local is_short = full == M.QUEUE or (full == M.CPU and not e.is_background)
    e.shorts = is_short and e.shorts + 1 or 0
    local needed = e.slowed > 0 and IN_A_ROW or IN_AN_OUTAGE
    e.short_at = e.shorts >= needed and now or e.short_at
    e.queued_at = full == M.QUEUE and e.in_a_row >= needed and now or e.queued_at
end

function M.is_queued(e, now)
    return now - e.queued_at < FRESH
end

-- ended records whether a client that was among the longest-waiting has given up.
function M.ended(e, has_left)
    -- The addend prevents denormal numbers, which are slow.
    e.leaving = e.leaving + ((has_left and 1 or 1e-12) - e.leaving) / LEAVING_MEMORY
end

-- left and served record how long a client has waited for an instance whose requests have no limit.
function M.left(e, seconds)
    e.patience = seconds
    e.patient_at = seconds < e.patient_for and e.patient_at or 0
end

function M.served(e, now, seconds)
    if seconds > PATIENT_FROM * e.patience then
        e.patient_at, e.patient_for = seconds < PATIENT_TO * e.patience and now or 0, seconds
    end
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
    return now - e.measured_at < FRESH and now - e.exceeded_at > THRESHOLD_FOR and e.busy or 0
end

local function loses_clients(e, now, fraction)
    return e.slowed >= SLOWED and e.leaving > fraction and now - e.patient_at > PATIENT_FOR
end

-- is_outrun reports whether requests arrive much faster than they are served.
function M.is_outrun(e)
    return e.offered_work > SURGE * e.work and e.responses > SURGE_RATE
end

-- find returns the evidence that a site is full, or nil. With certain_only, it ignores CPU and WORKERS.
-- WORKERS requires all_are_late, because a queue for workers lets no request pass.
function M.find(e, now, certain_only, all_are_late)
    if M.is_queued(e, now) then
        return M.QUEUE
    elseif loses_clients(e, now, DESERTED) then
        return M.LOSS
    elseif certain_only then
        return nil
    elseif now - e.short_at < FRESH then
        return M.CPU
    end
    local busy = utilization(e, now)
    local are_busy = busy > LEAST_BUSY and busy < MOST_BUSY
    return all_are_late and are_busy and e.offered > OUTRUN * math.max(1, busy) and M.WORKERS or nil
end

-- lasts reports whether a site that was found full for a reason is still full, now that its requests are limited.
function M.lasts(e, now, reason)
    if loses_clients(e, now, LOSING) then
        return true
    elseif reason == M.WORKERS then
        local busy = utilization(e, now)
        return busy > 0 and busy > LEAST_BUSY - CHANCE * math.sqrt(busy / (e.site_responses + 1))
    end
    return now - e.short_at < 2 * FRESH
end

return M

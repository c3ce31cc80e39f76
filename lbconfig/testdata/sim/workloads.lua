-- Generates a site and its traffic from a seed. Each workload has usual visitors, and an event from START to STOP.
local M = { START = 20, STOP = 80 }
local START, STOP = M.START, M.STOP
local END = STOP + 5

-- The visitors' routes, and the cumulative fractions of their requests.
local PAGES, SHARES = { "/", "/items/7", "/cart", "/search", "/account" }, { 0.45, 0.7, 0.85, 0.95, 1 }
local VISITORS = 300

local function one_of(...)
    return (select(math.random(select("#", ...)), ...))
end

local function between(low, high)
    return low * (high / low) ^ math.random()
end

local function exponential()
    return -math.log(1 - math.random())
end

local function address(n)
    return string.char(10, 0, math.floor(n / 256), n % 256)
end

local function page()
    local at = math.random()
    for n, share in ipairs(SHARES) do
        if at <= share then
            return PAGES[n]
        end
    end
end

local function around(w, mean)
    local normal = math.sqrt(2 * exponential()) * math.cos(2 * math.pi * math.random())
    return mean * math.exp(w.spread * normal - w.spread ^ 2 / 2)
end

-- class adds a kind of client. Those that cancel on purpose, and crawlers, are not counted.
local function class(w, name, patience, uncounted)
    w.classes[#w.classes + 1] = { name = name, patience = patience, counted = not uncounted }
    return #w.classes
end

-- random_id returns eight letters and digits. A quarter of these IDs have no digit, and look like a word.
local function random_id()
    local characters, id = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789", ""
    for _ = 1, 8 do
        local n = math.random(#characters)
        id = id .. characters:sub(n, n)
    end
    return id
end

local function path_of(w, traffic)
    local path = traffic.path or (w.has_one_route and PAGES[1] or page())
    return traffic.has_ids and path .. random_id() or path
end

-- host_of spreads requests over the hosts by w.split. In the splits "one" and "apart", a crawler
-- uses only the first host, and in "apart" no one else does.
local function host_of(w, traffic)
    if w.hosts == 1 or (traffic.is_crawler and (w.split == "one" or w.split == "apart")) then
        return 1
    elseif w.split == "apart" then
        return math.random(2, w.hosts)
    end
    return w.split == "uneven" and math.random() < 0.7 and 1 or math.random(w.hosts)
end

-- add adds a request. Its path and client are a visitor's unless the traffic sets them, and wait may be a function of the time.
local function add(w, traffic, at)
    local wait = type(traffic.wait) == "function" and traffic.wait(at) or traffic.wait or 0
    w.requests[#w.requests + 1] = {
        at = at, class = traffic.class, path = path_of(w, traffic), host = host_of(w, traffic), is_direct = traffic.is_direct or false,
        client = address(traffic.client or math.random(w.addresses)), luck = math.random(),
        is_internal = traffic.is_internal or false, fails = traffic.fails or false, key = w.key or false,
        work = around(w, traffic.work), wait = traffic.exact and wait or around(w, wait), repeat_until = traffic.repeat_until or 0,
    }
end

local function arrive(w, traffic, from, to, rate)
    local at = from + exponential() / rate
    while at < to do
        add(w, traffic, at)
        at = at + exponential() / rate
    end
end

local function visitors(w, wait)
    local traffic = { class = class(w, "pages", w.patience), work = wait and w.work / 20 or w.work, wait = wait }
    arrive(w, traffic, 0, END, w.usual)
    return traffic
end

-- The sites of these kinds are below their capacity.
local healthy = {}

function healthy.steady(w)
    visitors(w)
end

-- A feature that waits for another API gets popular.
function healthy.launch(w)
    visitors(w)
    local slow = between(1, 10)
    local calls = { class = class(w, "calls", 4 * slow + 5), path = "/ask", work = w.work / 50, wait = slow }
    arrive(w, calls, 0, START, one_of(0.001, 0.3))
    arrive(w, calls, START, STOP, between(5, 60))
end

-- A dependency slows down, perhaps during a surge of all routes or of one.
function healthy.dependency(w)
    local slow, ramp = between(0.5, w.patience / 3), between(0.5, 40)
    local pages = visitors(w, function(at)
        return w.work + ((at < START or at > STOP) and 0 or slow * math.min(1, (at - START) / ramp))
    end)
    pages.path = one_of(false, "/sale")
    arrive(w, pages, START, STOP, w.usual * one_of(0.001, 0.5, 2))
end

-- The database stalls now and then, while a slow feature is popular.
function healthy.stalls(w)
    local lasts, every, slow = between(0.5, w.patience / 2), between(10, 30), between(1, 5)
    local function stall(at)
        return at > START and math.max(0, lasts - at % every) or 0
    end
    local pages = { class = class(w, "pages", w.patience), work = w.work, exact = true, wait = stall }
    arrive(w, pages, 0, END, w.usual / 4)
    local calls = { class = class(w, "calls", 4 * slow + w.patience), path = "/ask", work = w.work / 50 }
    function calls.wait(at)
        return slow + stall(at)
    end
    arrive(w, calls, START, STOP, between(5, 30))
end

-- A dependency is down for longer than the clients wait. Its requests then finish at once, or never.
function healthy.outage(w)
    local lasts, is_final = w.patience + between(2, 15), math.random(2) == 1
    local function wait(at)
        return at > START and at < START + lasts and (is_final and 100 or START + lasts - at) or 0
    end
    w.work = w.work / one_of(1, 20)
    arrive(w, { class = class(w, "pages", w.patience), work = w.work, exact = true, wait = wait }, 0, END, w.usual)
    arrive(w, { class = class(w, "patient", 70), work = w.work, exact = true, wait = wait }, 0, END, w.usual / 10)
end

-- A dependency slows down beyond the timeout of most clients, but a few can wait.
function healthy.timeouts(w)
    local slow, ramp = between(3, 6), between(5, 30)
    local function wait(at)
        return 0.1 + ((at < START or at > STOP) and 0 or slow * math.min(1, (at - START) / ramp))
    end
    arrive(w, { class = class(w, "patient", 15), work = w.work / 20, wait = wait }, 0, END, between(0.2, 3))
    arrive(w, { class = class(w, "impatient", 2, true), work = w.work / 20, wait = wait }, 0, END, w.usual)
end

-- A slow feature gets popular, and the pages are then slow for another reason.
function healthy.coincidence(w)
    local from, lasts, delay, slow = START + between(1, 6), between(3, 30), between(0.7, 2), between(3, 20)
    visitors(w, function(at)
        return w.work + ((at > from and at < from + lasts) and delay or 0)
    end)
    local calls = { class = class(w, "calls", slow + 10), path = "/ask", work = w.work / 50, wait = slow, exact = true }
    arrive(w, calls, 0, START, 0.3)
    arrive(w, calls, START, STOP, between(3, 25))
end

-- Clients reconnect their long polls.
function healthy.polls(w)
    visitors(w)
    local polls = { class = class(w, "polls", 25), path = "/poll", work = w.work / 50, wait = 20, exact = true, repeat_until = STOP - 20 }
    for _ = 1, between(50, 1000) do
        add(w, polls, START + 4 * math.random())
    end
end

-- Most clients of a search cancel it. The search may have been quick before, and may be the only traffic.
function healthy.typeahead(w)
    local slow, is_alone = between(1.5, 4), math.random(4) == 1
    if not is_alone then
        visitors(w)
    end
    local search = { class = class(w, "patient", 4 * slow + 5), path = "/suggest", work = w.work / 50, wait = one_of(0.1, slow) }
    arrive(w, search, 0, START, 3)
    search.wait = slow
    arrive(w, search, START, STOP, 3)
    search.class = class(w, "canceled", 0.7 * slow, true)
    arrive(w, search, START, STOP, between(5, 50))
end

-- All requests become long, apart from those of a monitor.
function healthy.long(w)
    local lasts = between(15, 55)
    local requests = { class = class(w, "long", 70), path = "/generate", work = w.work / 50, wait = one_of(0.1, lasts), exact = true }
    arrive(w, requests, 0, START, 3)
    requests.wait = lasts
    arrive(w, requests, START, 4 * STOP, between(0.2, 3))
    arrive(w, { class = class(w, "monitor", 5), path = "/health", work = 0.001 }, 0, 4 * STOP, one_of(0.001, 0.1))
    w.ends = 4 * STOP
end

-- All instances start to fail some requests.
function healthy.errors(w)
    visitors(w)
    w.failing, w.error_rate = w.instances, between(0.01, 0.3)
end

-- A job slows the database, perhaps during a surge.
function healthy.job(w)
    local slow = between(0.7, w.patience / 3)
    local pages = visitors(w, function(at)
        return w.work + ((at > START and at < STOP) and slow or 0)
    end)
    arrive(w, pages, START, STOP, w.usual * one_of(0.001, 0.001, 1))
end

-- The sites of these kinds are full for a while, but their clients can wait.
local busy = {}

-- The callers of a batch job bypass nginx, and each sends its next request after a response. Visitors may surge meanwhile.
function busy.batch(w)
    w.usual = math.min(w.usual, 0.5 * w.capacity)
    local pages, rate = visitors(w), one_of(w.usual, w.usual, 1.7 * w.usual)
    arrive(w, pages, START + between(1, 20), STOP, rate - w.usual + 0.001)
    local job = { class = class(w, "job", 60), work = w.work * one_of(1, 4), is_direct = true, repeat_until = STOP - 10 }
    for _ = 1, (w.capacity - rate) * w.patience * between(0.1, 0.5) * w.work / job.work do
        add(w, job, START + math.random())
    end
end

-- A front end that renders on the server calls the instances directly, and shares a short surge with the visitors.
function busy.frontend(w)
    local factor, part = between(1.1, 2), between(0.2, 0.8)
    local to = START + math.min(40, 0.6 * w.patience / (factor - 1))
    local excess = factor * w.capacity - w.usual
    arrive(w, visitors(w), START, to, (1 - part) * excess)
    arrive(w, { class = class(w, "calls", w.patience), work = w.work, is_direct = true }, START, to, part * excess)
end

function busy.burst(w)
    visitors(w)
    local over = between(0.5, 5)
    local hooks = { class = class(w, "webhooks", w.patience), path = "/hook", work = w.work, client = one_of(false, VISITORS + 1) }
    arrive(w, hooks, START, START + over, w.capacity * w.patience * between(0.2, 0.7) / over)
end

-- A short surge, with a few impatient clients.
function busy.surge(w)
    local factor = between(1.1, 2)
    arrive(w, visitors(w), START, START + math.min(40, 0.6 * w.patience / (factor - 1)), factor * w.capacity - w.usual)
    arrive(w, { class = class(w, "impatient", 2, true), work = w.work }, 0, END, w.capacity / 50)
end

-- The database is slow for a while, and requests keep their workers meanwhile.
function busy.database(w)
    local load = between(1.1, 2)
    local lasts = math.min(50, between(0.3, 0.6) * w.patience / (load - 1) / load)
    local pages = { class = class(w, "pages", w.patience), work = w.work }
    arrive(w, pages, 0, START, w.usual)
    arrive(w, pages, START + lasts, END, w.usual)
    pages.work, w.limit = load * w.instances * w.workers / w.usual, "pool"
    arrive(w, pages, START, START + lasts, w.usual)
end

-- A load test with a fixed number of connections.
function busy.loadtest(w)
    visitors(w)
    local patience = one_of(2, 10)
    local test = { class = class(w, "test", patience), path = PAGES[1], client = VISITORS + 1, work = w.work, repeat_until = STOP }
    for _ = 1, (w.capacity - w.usual) * patience * between(0.2, 0.6) do
        add(w, test, START + 10 * math.random())
    end
end

-- The sites of these kinds lose clients behind a plain nginx.
local troubled = {}

-- The load rises, or a site loses two thirds of its instances.
function troubled.overload(w)
    w.factor, w.patience = one_of(1.5, 3, 5), one_of(5, 10)
    if w.factor == 1.5 and w.instances % 3 == 0 and w.hosts == 1 then
        w.remaining, w.capacity = w.instances / 3, w.capacity / 3
        w.usual = w.factor * w.capacity
        return visitors(w)
    end
    arrive(w, visitors(w), START, STOP, w.factor * w.capacity - w.usual)
end

-- A crawler requests a slow route from one address or from many, or the visitors' routes from one address.
function troubled.crawler(w)
    w.patience, w.addresses = one_of(5, 10), VISITORS
    visitors(w)
    local crawler = { class = class(w, "crawler", one_of(5, 20), true), client = VISITORS + 1, work = w.work, is_crawler = true }
    if math.random(4) > 1 then
        crawler.path, crawler.client, crawler.work = "/archive/7", one_of(false, VISITORS + 1), between(0.5, 3)
    end
    arrive(w, crawler, START, STOP, between(1.5, 5) * w.instances * w.workers / crawler.work)
end

-- A crawler floods a slow route of a small site with random IDs, perhaps from the address of the visitors' proxy.
function troubled.archive(w)
    w.instances, w.workers, w.patience, w.spread, w.limit = 3, 4, 5, 0.1, "pool"
    w.work, w.usual = 0.06, 15
    visitors(w)
    local crawler = { class = class(w, "crawler", one_of(5, 20), true), path = "/archive/", has_ids = true, work = 2, is_crawler = true }
    crawler.client = w.addresses > 1 and VISITORS + 1
    arrive(w, crawler, START, STOP, between(10, 31))
end

-- One of two instances hangs, and later a dependency slows down.
function troubled.hanging(w)
    w.instances, w.hanging = 2, 1
    visitors(w, function(at)
        return w.work + (at > (START + STOP) / 2 and 1 or 0)
    end)
end

-- One instance fails a tenth of its requests.
function troubled.flaky(w)
    w.instances, w.hosts = math.max(2, w.instances), 1
    w.usual = math.max(w.usual, 10 * w.instances)
    w.work = between(0.2, 0.7) * w.instances * w.workers / w.usual
    visitors(w)
    w.failing, w.error_rate = 1, 0.1
end

-- These kinds combine an overload with something else. No seed selects them, so a test must name them.
local mixed = {}

local function overload(w, limit, to)
    w.limit, w.hosts, w.patience, w.factor = limit, 1, 10, 3
    arrive(w, visitors(w), START, to, w.factor * w.capacity - w.usual)
end

-- Some of a full site's requests are long polls, which arrive steadily.
function mixed.full_with_polls(w)
    overload(w, "cpu", STOP)
    local polls = { class = class(w, "polls", 70, true), path = "/poll", work = w.work / 50, wait = 50, exact = true }
    arrive(w, polls, 0, STOP, w.capacity / 10)
end

-- For a moment, all requests of a full site hang.
function mixed.full_with_hangs(w)
    overload(w, "cpu", STOP)
    local hanging = { class = class(w, "hanging", 70, true), work = w.work / 50, wait = 100, exact = true }
    arrive(w, hanging, START + 20, START + 22, 20 * w.capacity)
end

-- A dependency slows down just after a site was full.
function mixed.full_then_slow(w)
    w.limit, w.hosts, w.patience = "cpu", 1, 10
    local from, slow = START + between(5, 25), between(1, 4)
    local pages = { class = class(w, "pages", w.patience), work = w.work }
    function pages.wait(at)
        return at > from and slow or 0
    end
    arrive(w, pages, 0, END, w.usual)
    arrive(w, pages, START, START + 4, 2 * w.capacity - w.usual)
end

-- A site was full a while ago. Clients then start long polls.
function mixed.full_then_polls(w)
    overload(w, "cpu", START + 3)
    local polls = { class = class(w, "polls", 22), path = "/poll", work = w.work / 50, wait = 20, exact = true }
    arrive(w, polls, START + 40, START + 44, 100)
end

-- During a surge, all requests take most of their clients' patience.
function mixed.long_lock(w)
    w.hosts, w.patience = 1, 30
    local slow = between(10, 22)
    local pages = { class = class(w, "pages", w.patience), work = w.work / 20, exact = true }
    function pages.wait(at)
        return at > START and slow or w.work
    end
    arrive(w, pages, 0, END, w.usual)
    arrive(w, pages, START, STOP, w.usual)
end

-- The daemon is silent for a part of an overload.
function mixed.silent_daemon(w)
    w.silent_from = START + between(1, 30)
    w.silent_to = w.silent_from + between(1, 30)
    one_of(troubled.overload, troubled.crawler, busy.surge)(w)
end

-- A batch job uses two instances with two workers each directly, beside visitors who need few of those workers.
function mixed.small_batch(w)
    w.instances, w.workers, w.hosts, w.patience, w.limit, w.spread = 2, 2, 1, 8, "pool", 0.1
    w.work, w.usual = 0.05, 12
    visitors(w)
    local job = { class = class(w, "job", 60), work = 0.2, is_direct = true, repeat_until = START + 50 }
    for _ = 1, 24 do
        add(w, job, START)
    end
end


-- A service gets internal calls too, which nginx cannot hold. They share a short surge with the visitors.
function mixed.internal_calls(w)
    local factor, part = between(1.1, 2), between(0.5, 0.95)
    local to = START + math.min(40, 0.6 * w.patience / (factor - 1))
    local pages = { class = class(w, "pages", w.patience), work = w.work }
    local calls = { class = class(w, "calls", w.patience), work = w.work, is_internal = true }
    for _, kind in ipairs({ { pages, 1 - part }, { calls, part } }) do
        arrive(w, kind[1], 0, END, kind[2] * w.usual)
        arrive(w, kind[1], START, to, kind[2] * (factor * w.capacity - w.usual))
    end
end

-- slow_beside_feature makes the pages slow for another reason than a popular slow feature. It returns the
-- time at which their requests end.
local function slow_beside_feature(w)
    local from, delay, slow = START + between(1, 6), between(0.7, 2), between(3, 10)
    local pages = { class = class(w, "pages", w.patience), work = w.work / 20 }
    function pages.wait(at)
        return w.work + ((at > from and at < from + 15) and delay or 0)
    end
    local calls = { class = class(w, "calls", slow + 10), path = "/ask", work = w.work / 50, wait = slow, exact = true }
    arrive(w, calls, 0, START, 0.3)
    arrive(w, calls, START, STOP, between(3, 25))
    arrive(w, pages, 0, from + 2, w.usual)
    return from + 2, pages
end

-- The pages then become rare.
function mixed.rare_pages(w)
    local from, pages = slow_beside_feature(w)
    arrive(w, pages, from, END, 0.4)
end

-- The pages then fail quickly, as behind a circuit breaker.
function mixed.failing_pages(w)
    local from, pages = slow_beside_feature(w)
    pages.fails, pages.wait = true, 0.01
    arrive(w, pages, from, END, w.usual)
end

-- A hash sends all requests of a short surge to one of six instances.
function mixed.one_key(w)
    w.instances, w.hosts, w.limit, w.key = 6, 1, "pool", "one"
    w.work, w.capacity, w.usual = w.workers / 40, 40, 20
    busy.surge(w)
end

-- The load of one instance rises sixfold. After two or three seconds, five more instances become ready in turn.
function mixed.scale_out(w)
    w.instances, w.workers, w.limit, w.patience, w.spread = 1, 4, "pool", 10, 0.1
    w.work, w.capacity, w.usual = 0.18, 22, 13
    local first = START + between(2, 3)
    for n = 1, 5 do
        w.added_at[n] = first + 0.3 * (n - 1)
    end
    arrive(w, visitors(w), START, STOP, 5 * w.usual)
end

M.kinds = {}
for group, kinds in pairs({ healthy = healthy, busy = busy, troubled = troubled }) do
    for name, generate in pairs(kinds) do
        M.kinds[#M.kinds + 1] = { name = name, group = group, generate = generate }
    end
end
table.sort(M.kinds, function(a, b)
    return a.name < b.name
end)

-- generate returns the workload of a seed. name may select the kind.
function M.generate(seed, name)
    math.randomseed(seed)
    local kind = M.kinds[seed % #M.kinds + 1]
    if name then
        kind = { name = name, group = "named", generate = healthy[name] or busy[name] or troubled[name] or mixed[name] }
    end
    local w = {
        seed = seed, kind = kind.name, group = kind.group, classes = {}, requests = {}, failing = 0, ends = END, added_at = {},
        instances = one_of(1, 2, 3, 6), hosts = one_of(1, 1, 3), workers = one_of(2, 4, 8),
        -- What limits an instance: its CPU, or a pool of workers.
        limit = one_of("cpu", "pool", "pool"), split = one_of("even", "uneven", "one", "apart"),
        -- The longest time that a report or its response takes, and the period in which the daemon is silent.
        message_delay = one_of(0.02, 0.02, 0.15), silent_from = 0, silent_to = 0,
        spread = one_of(0.1, 0.3, 0.8), patience = one_of(5, 10, 30),
        has_one_route = math.random(3) == 1, addresses = one_of(1, VISITORS, VISITORS),
    }
    w.canaries = kind.group == "busy" and w.instances > 1 and one_of(0, 0, 1) or 0
    w.work = math.min(0.3, w.instances * w.workers / between(20, 120))
    w.capacity = w.instances * w.workers / w.work
    w.usual = w.capacity * between(0.2, 0.7)
    kind.generate(w)
    table.sort(w.requests, function(a, b)
        return a.at < b.at
    end)
    return w
end

return M

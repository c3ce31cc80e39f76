-- Plays generated workloads through the shipped rules and through a plain twin, and prints a line of JSON for each.
--
-- rules_test.go runs it with the arguments FIRST_SEED COUNT STEP [KIND], and responds to each report of a host.
jit.opt.start("maxtrace=8000", "maxmcode=16384")
local play = require "play"
local workloads = require "workloads"

local function completed(result)
    local counts = {}
    for second = workloads.START, workloads.STOP - 1 do
        counts[#counts + 1] = result.completed[second] or 0
    end
    return table.concat(counts, ",")
end

local function report(w, ours, plain)
    local classes, avoided = {}, {}
    for n, class in ipairs(w.classes) do
        if class.counted then
            classes[#classes + 1] = string.format('{"name":"%s","sent":%d,"failed":%d,"plain":%d}',
                class.name, plain.sent[n], ours.failed[n], plain.failed[n])
        end
    end
    for port, seconds in pairs(ours.avoided) do
        avoided[#avoided + 1] = string.format('"%d":%.1f', port, seconds)
    end
    return string.format('{"seed":%d,"kind":"%s","group":"%s","limit":"%s","instances":%d,"hosts":%d,"workers":%d,"spread":%.1f,' ..
        '"patience":%d,"capacity":%.1f,"usual":%.1f,"factor":%.1f,"split":"%s","classes":[%s],"avoided":{%s},' ..
        '"late":%d,"plain_late":%d,"longest_wait":%.1f,"cause":"%s","completed":[%s]}',
        w.seed, w.kind, w.group, w.limit, w.instances, w.hosts, w.workers, w.spread,
        w.patience, w.capacity, w.usual, w.factor or 0, w.split, table.concat(classes, ","), table.concat(avoided, ","),
        ours.late, plain.late, ours.longest_wait, ours.cause or "", completed(ours))
end

local first, count, step = tonumber(arg[1]), tonumber(arg[2]), tonumber(arg[3] or 1)
for n = 0, count - 1 do
    local w = workloads.generate(first + n * step, arg[4])
    local plain = play(w, true)
    print(report(w, play(w, false), plain))
end

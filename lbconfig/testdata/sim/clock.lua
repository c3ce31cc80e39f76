-- Virtual time: a heap of events that run in order.
local M = { now = 0 }

local times, calls, arguments, count = {}, {}, {}, 0

-- at makes call(argument) run at a time.
function M.at(time, call, argument)
    count = count + 1
    local n = count
    while n > 1 do
        local parent = math.floor(n / 2)
        if times[parent] <= time then
            break
        end
        times[n], calls[n], arguments[n] = times[parent], calls[parent], arguments[parent]
        n = parent
    end
    times[n], calls[n], arguments[n] = time, call, argument or false
end

function M.after(seconds, call, argument)
    M.at(M.now + seconds, call, argument)
end

local function remove_first()
    local time, call, argument = times[count], calls[count], arguments[count]
    count = count - 1
    local n = 1
    while 2 * n <= count do
        local child = 2 * n
        if child < count and times[child + 1] < times[child] then
            child = child + 1
        end
        if times[child] >= time then
            break
        end
        times[n], calls[n], arguments[n] = times[child], calls[child], arguments[child]
        n = child
    end
    times[n], calls[n], arguments[n] = time, call, argument
end

-- run runs events until there is none left.
function M.run()
    while count > 0 do
        local call, argument = calls[1], arguments[1]
        M.now = times[1]
        remove_first()
        call(argument)
    end
end

return M

-- Replays traces of requests through the shipped rules, and prints the instances that are avoided and then fail a test.
--
-- A trace starts with the line "trace INSTANCES", has a line "SECONDS INSTANCE DURATION STATUS" for each request,
-- and ends with "end". Status 0 means that the client has left. The output has a line for each trace, with
-- entries such as "1:fails" and "2:late".
local clock = require "clock"
local nginx = require "nginx"

local host, avoided

function nginx.decide() end

local function finish(request)
    nginx.finish(request, request.status ~= 0 and request.status or nil)
end

local function send(request)
    nginx.send_to(host[1], request, request.to)
    clock.after(request.duration, finish, request)
end

local function poll()
    local all, symptoms = nginx.avoided(nginx.conditions(host))
    for port, seconds in pairs(all) do
        if seconds > 0 then
            avoided[port .. (symptoms[port] == "errors" and ":fails" or ":late")] = true
        end
    end
end

local id, last = 0, 0
for line in io.lines() do
    local instances = line:match("^trace (%d+)$")
    if instances then
        host, avoided = nginx.start(1, tonumber(instances))[1], {}
    elseif line == "end" then
        for second = 1, last do
            clock.at(second, poll)
        end
        clock.run()
        local ports = {}
        for port in pairs(avoided) do
            ports[#ports + 1] = port
        end
        table.sort(ports)
        print(table.concat(ports, " "))
    else
        local at, to, duration, status = assert(line:match("^(%S+) (%d+) (%S+) (%d+)$"))
        id, last = id + 1, tonumber(at)
        clock.at(last, send, {
            id = id, to = tonumber(to), duration = tonumber(duration), status = tonumber(status),
            method = "GET", request_uri = "/", binary_remote_addr = string.char(10, 0, 0, id % 256),
        })
    end
end

-- Sends this worker's evidence on instances to the other hosts, through this host's daemon. avoid.lua writes and
-- reads the lines. Nothing is repeated, because a host that misses a line still has its own evidence.
local now = require("supervisord_native").now
local shared = ngx.shared.supervisord_instances
local M = {}

-- The seconds between two messages, once BURST messages have been sent without a pause.
local GAP, BURST = 0.1, 20
-- The lines of a message. They fit in lbconfig.MaxStrikes.
local MOST_LINES = 128
-- The seconds after which a step of a message is abandoned.
local TIMEOUT = 1
-- The seconds for which nothing is sent if the daemon is down or has no other hosts.
local QUIET = 5
-- The seconds for which other hosts are assumed to listen after a message. They exceed the time between two tests.
local LISTENING = 60

local REQUEST = "POST /.supervisord/strikes HTTP/1.0\r\nContent-Length: %d\r\n\r\n%s"

-- The daemon's address may be nil.
local daemon_host, daemon_port
local pending, paced_until, quiet_until = {}, 0, 0
-- busy_until is when the timer that sends counts as lost, or 0. nginx drops timers if it lacks connections.
local busy_until = 0

function M.start(daemon)
    daemon_host, daemon_port = daemon:match("^(.+):(%d+)$")
end

-- post returns the status line of the daemon's response, or nil and an error message.
local function post(body)
    local socket = ngx.socket.tcp()
    socket:settimeout(1000 * TIMEOUT)
    local ok, err = socket:connect(daemon_host, tonumber(daemon_port))
    if ok then
        ok, err = socket:send(string.format(REQUEST, #body, body))
    end
    if ok then
        ok, err = socket:receive()
    end
    socket:close()
    return ok, err
end

local function send()
    while #pending > 0 do
        busy_until = now() + GAP + 3 * TIMEOUT
        paced_until = math.max(paced_until, now() - BURST * GAP) + GAP
        if paced_until > now() then
            ngx.sleep(paced_until - now())
        end
        local body = table.concat(pending)
        pending = {}
        local status, err = post(body)
        if status and status:find("^HTTP/%S+ 202") then
            shared:safe_set("hosts listen", true, LISTENING)
        else
            ngx.log(ngx.INFO, "supervisord passes no evidence to other hosts: ", status or err)
            shared:delete("hosts listen")
            pending, quiet_until = {}, now() + QUIET
        end
    end
    busy_until = 0
end

-- tell sends a line, given as for string.format.
function M.tell(...)
    if not daemon_host or now() < quiet_until then
        return
    end
    if now() > busy_until then
        pending = {} -- any lines are those of a lost timer
        busy_until = ngx.timer.at(0, send) and now() + TIMEOUT or 0
    end
    if #pending < MOST_LINES then
        pending[#pending + 1] = string.format(...)
    end
end

-- are_heard reports whether the latest message went to other hosts.
function M.are_heard()
    return shared:get("hosts listen") ~= nil
end

return M

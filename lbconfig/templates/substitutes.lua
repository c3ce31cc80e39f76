-- Handles a page that an instance sends in place of an asset that only another definition has.
--
-- nginx retries a response only by its status. So this module remembers the miss, and redirects the client
-- to the same URL. The balancer then chooses another definition.
local shared = ngx.shared.supervisord_instances
local M = {}

-- The number of misses that are remembered, and the seconds for which each is.
local SLOTS, REMEMBERED = 4096, 10
-- Half of the resolution of nginx's clock, in seconds.
local ROUNDING = 0.0005

-- miss returns the key and the value that record that a definition lacks the current request's asset.
local function miss(definition)
    local hash = ngx.crc32_long(definition.servers[1].address .. ngx.var.request_uri)
    return "miss " .. hash % SLOTS, hash
end

-- lacks reports whether a definition has lately sent a page in place of the current request's asset.
function M.lacks(definition)
    local key, hash = miss(definition)
    return shared:get(key) == hash
end

-- was_known reports whether a definition's miss was recorded before the current request began. The balancer has
-- then found no other definition that responds, and another redirect would start a loop.
local function was_known(definition)
    local left = M.lacks(definition) and shared:ttl((miss(definition)))
    return left and REMEMBERED - left >= ngx.now() - ngx.req.start_time() - ROUNDING
end

-- is_navigation reports whether the client wants a page, as for /wiki/Node.js.
local function is_navigation()
    return (ngx.var.http_accept or ""):find("text/html", 1, true) == 1
end

-- same_url returns a reference to the current URL that also holds behind a proxy that changes the path's start.
local function same_url()
    local path, query = ngx.var.request_uri:match("^([^?]*)(.*)$")
    return "./" .. path:match("[^/]*$") .. query
end

-- reject turns an instance's response into a redirect, if it is such a page and another definition may have the asset.
function M.reject(site, instance)
    if ngx.status ~= ngx.HTTP_OK or ngx.var.supervisord_substitute ~= "1" or is_navigation() then
        return
    end
    local is_recorded, may_be_elsewhere = false, false
    for _, definition in ipairs(site.definitions) do
        if definition.by_address[instance.address] then
            if was_known(definition) then
                return
            end
            local key, hash = miss(definition)
            is_recorded = shared:safe_set(key, hash, REMEMBERED)
        elseif not M.lacks(definition) then
            may_be_elsewhere = true
        end
    end
    if is_recorded and may_be_elsewhere then
        ngx.status = ngx.HTTP_TEMPORARY_REDIRECT
        ngx.header["Location"], ngx.header["Cache-Control"] = same_url(), "no-store"
    end
end

return M

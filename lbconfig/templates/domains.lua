-- Holds the certificates of customers' domains in a shared dictionary, so that a change needs
-- no reload. The names are spread over 256 files that only root can read. nginx's master loads
-- the files at startup, and the daemon posts each file that changes afterward.
local ssl = require "ngx.ssl"
local shared = ngx.shared.supervisord_domains
-- Parsing a chain and its key takes longer than a handshake, so each worker caches the result.
local parsed = require("resty.lrucache").new(5000)
local M = {}

local secret, unreadable

local function read(path)
    local f, err = io.open(path, "rb")
    if not f then
        return nil, err
    end
    local text, why = f:read("*a")
    f:close()
    return text, why
end

local function store(key, value)
    assert(shared:safe_set(key, value))
end

-- replace activates the text of a file. Each entry is a line "NAME FINGERPRINT LENGTH" followed
-- by the chain and the key. The checksum is stored last, so the daemon repeats an interrupted call.
local function replace(file, text)
    local entries, names, at = {}, {}, 1
    while at <= #text do
        local _, stop, name, fingerprint, length = text:find("^(%S+) (%S+) (%d+)\n", at)
        assert(stop and stop + length <= #text, "the file is damaged")
        at = stop + length + 1
        entries[name], names[#names + 1] = { fingerprint, text:sub(stop + 1, at - 1) }, name
    end
    store("sum " .. file, -1)
    for name in (shared:get("names " .. file) or ""):gmatch("%S+") do
        if not entries[name] then
            shared:delete("name " .. name)
            shared:delete("pem " .. name)
        end
    end
    store("names " .. file, table.concat(names, " "))
    for name, entry in pairs(entries) do
        if shared:get("name " .. name) ~= entry[1] then
            store("pem " .. name, entry[2])
            store("name " .. name, entry[1])
        end
    end
    store("sum " .. file, ngx.crc32_long(text))
end

-- start runs in the master. The dictionary survives a reload, and loading it again would race with the daemon.
function M.start(dir)
    secret, unreadable = read(dir .. "/secret")
    if not secret or not shared:add("loaded", true) then
        return
    end
    for file = 0, 255 do
        local path = ("%s/%02x"):format(dir, file)
        local ok, err = pcall(replace, file, read(path) or "")
        if not ok then
            ngx.log(ngx.ERR, "cannot load the domains in ", path, ": ", err)
        end
        collectgarbage() -- the workers would inherit the garbage
    end
end

function M.serves(name)
    return shared:get("name " .. name) ~= nil
end

-- certify selects the certificate of a handshake. A name that is not served keeps the fallback.
function M.certify()
    local name = (ssl.server_name() or ""):lower():gsub("%.$", "")
    local fingerprint = shared:get("name " .. name)
    local pair = parsed:get(name)
    if not pair or pair.fingerprint ~= fingerprint then
        local pem = fingerprint and shared:get("pem " .. name)
        if not pem then
            return parsed:delete(name)
        end
        pair = { fingerprint = fingerprint, chain = assert(ssl.parse_pem_cert(pem)), key = assert(ssl.parse_pem_priv_key(pem)) }
        parsed:set(name, pair)
    end
    assert(ssl.clear_certs())
    assert(ssl.set_cert(pair.chain))
    assert(ssl.set_priv_key(pair.key))
end

local function respond(status, text)
    ngx.status, ngx.header.content_length = status, #text
    ngx.print(text)
end

-- answer handles the daemon's requests. Any user can listen on the status address while nginx is
-- down, so the daemon first makes nginx prove that it has the secret.
function M.answer()
    if not secret then
        return respond(503, "nginx's master cannot read " .. tostring(unreadable))
    elseif ngx.var.arg_prove then
        return respond(200, ngx.encode_base64(ngx.hmac_sha1(secret, ngx.var.arg_prove)))
    elseif ngx.sha1_bin(ngx.var.http_authorization or "") ~= ngx.sha1_bin(secret) then
        return respond(403, "forbidden")
    elseif ngx.req.get_method() == "POST" then
        ngx.req.read_body()
        local ok, err = pcall(replace, tonumber(ngx.var.arg_file), ngx.req.get_body_data() or "")
        return respond(ok and 200 or 422, err or "")
    end
    local sums = {}
    for file = 0, 255 do
        sums[file + 1] = shared:get("sum " .. file) or 0
    end
    respond(200, table.concat(sums, " "))
end

return M

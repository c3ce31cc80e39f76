-- Makes wrk connect to loopback, and use the URL's host only as the server name.
function wrk.resolve(_, port)
    wrk.addrs = wrk.lookup("127.0.0.1", port)
end

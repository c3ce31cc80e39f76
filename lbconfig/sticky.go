package lbconfig

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// stickyView is the data for sticky.tmpl. Without the Lua module, hosts reload up to a second apart, which can
// move the first clients of a new instance.
type stickyView struct {
	// Tag distinguishes the services that share a hostname. It ends the name of nginx's cookie,
	// and starts each token.
	Tag string
	// Pins is empty if nginx reads the servers from Config.Instances.
	Pins []pin
}

// pin is a server that nginx's cookie can name.
type pin struct {
	Server
	// Token is the start of the cookie's value. It is the same on every host.
	Token string
	// Key is a value for which nginx's consistent hash selects the server.
	Key string
}

// LastAttempt returns a regular expression that matches $upstream_addr if the server was tried last.
func (p pin) LastAttempt() string { return "~(?:^| )" + regexp.QuoteMeta(p.Address) + "$" }

func digest(text string, bytes int) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:bytes])
}

func tagOf(site Site) string { return digest(site.Service, 4) }

// pinsOf returns the pins of a site without their keys, or nil if the site is not sticky. A token
// depends on the address only if the name is not unique, because a client could guess the address.
func pinsOf(site Site) (pins []pin) {
	if site.Ingress.StickyCookie == "" {
		return nil
	}
	taken := map[string]bool{"": true}
	for _, s := range sortedServers(site.Servers) {
		name := s.Instance
		if taken[name] {
			name += " " + s.Address
		}
		taken[name] = true
		pins = append(pins, pin{Server: s, Token: tagOf(site) + digest(name, 6)})
	}
	return pins
}

func viewOfSticky(site Site, dynamic bool) *stickyView {
	if site.Ingress.StickyCookie == "" {
		return nil
	}
	v := &stickyView{Tag: tagOf(site)}
	if !dynamic {
		// A key that selects a server among all also selects it among fewer, so it serves the upstream of assets too.
		keys := hashKeys(sortedServers(slices.Concat(site.Servers, site.Leaving)))
		for _, p := range pinsOf(site) {
			p.Key = keys[p.Address]
			v.Pins = append(v.Pins, p)
		}
	}
	return v
}

// hashKeys maps each server's address to a key for which "hash ... consistent" selects the server.
// Without Lua, that is the only way to select one server of an upstream.
func hashKeys(servers []Server) map[string]string {
	type point struct {
		hash    uint32
		address string
	}
	const pointsPerWeight = 160 // as in nginx
	var ring []point
	for _, s := range servers {
		host, port, _ := strings.CutLast(s.Address, ":")
		base := crc32.ChecksumIEEE([]byte(host + "\x00" + port))
		var hash uint32
		for range s.Weight * pointsPerWeight {
			hash = crc32.Update(base, crc32.IEEETable, binary.LittleEndian.AppendUint32(nil, hash))
			ring = append(ring, point{hash, s.Address})
		}
	}
	slices.SortFunc(ring, func(a, b point) int { return cmp.Compare(a.hash, b.hash) })
	keys := map[string]string{}
	// The lightest server owns about 160 points, so this many keys all miss it with a chance of e^-160.
	for n := 0; n < len(ring) && len(keys) < len(servers); n++ {
		key := strconv.Itoa(n)
		at, _ := slices.BinarySearchFunc(ring, crc32.ChecksumIEEE([]byte(key)), func(p point, hash uint32) int {
			return cmp.Compare(p.hash, hash)
		})
		if address := ring[at%len(ring)].address; keys[address] == "" {
			keys[address] = key
		}
	}
	return keys
}

// forNewClients returns the servers that get clients whose cookie names no server.
func forNewClients(site Site) []Server {
	known := slices.DeleteFunc(slices.Clone(site.Servers), func(s Server) bool { return s.Joining })
	if len(known) == 0 || site.Ingress.StickyCookie == "" {
		return site.Servers
	}
	return known
}

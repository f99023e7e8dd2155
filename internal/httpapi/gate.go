package httpapi

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// A Gate decides which requests reach the console and the API. Its zero value lets nobody in.
type Gate struct {
	// Listener is the Kafka listener by which the console's clients connect. Empty: there is none
	// that a browser could use.
	Listener string
	// ListenerIP is the address of that listener's socket.
	ListenerIP netip.Addr
	// ListenerChosen is true if the operator has named the listener (varve.console.listener).
	ListenerChosen bool
	// Login is true if that listener wants a name and a password.
	Login bool

	// Loopback is true if the HTTP port is meant for this machine only, and the operator lets that
	// machine in without a login (varve.console.local.enable). A proxy on it may add no header.
	Loopback bool
	// Open lets other machines in without a login (varve.console.open.enable).
	Open bool
	// Hosts are the names by which browsers may reach a console without a login, besides localhost
	// and IP addresses (varve.console.hosts).
	Hosts []string
	// PlaintextLogin lets other machines send passwords without TLS
	// (varve.console.plaintext.login.enable).
	PlaintextLogin bool
	// Proxy lets in requests that look as if a proxy has sent them (varve.console.proxy.enable).
	// Anybody can make a request look so, and escape the ACLs and quotas of an address by that.
	Proxy bool
}

// An arrival is what a request shows of where it comes from.
type arrival struct {
	from      netip.Addr // 0.0.0.0 if a proxy has sent the request
	at        netip.Addr // the address of this machine that it came to
	host      string     // of the Host header, without the port
	encrypted bool
	proxied   bool
}

// proxyHeaders are those by which proxies make themselves known.
var proxyHeaders = []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-Ip"}

func arrivalOf(r *http.Request) arrival {
	a := arrival{from: ipOf(r.RemoteAddr), host: r.Host, encrypted: r.TLS != nil}
	if local, known := r.Context().Value(http.LocalAddrContextKey).(net.Addr); known {
		a.at = ipOf(local.String())
	}
	if host, _, err := net.SplitHostPort(r.Host); err == nil {
		a.host = host
	}
	a.host = strings.ToLower(strings.Trim(a.host, "[]"))

	// A person must not gain the address of a proxy, and anybody can write the headers that name
	// another one. Some proxies add no header, but speak HTTP/1.0, which no browser does.
	isSet := func(header string) bool { return r.Header.Get(header) != "" }
	if slices.ContainsFunc(proxyHeaders, isSet) || !r.ProtoAtLeast(1, 1) {
		a.from = netip.IPv4Unspecified()
		a.proxied = true
	}
	return a
}

// isFromBrowser goes by headers that a web page cannot remove.
func isFromBrowser(r *http.Request) bool {
	return r.Header.Get("Origin")+r.Header.Get("Sec-Fetch-Site") != ""
}

// ipOf returns the IP address of host:port, as brokers know their clients.
func ipOf(address string) netip.Addr {
	parsed, err := netip.ParseAddrPort(address)
	if err != nil {
		return netip.IPv4Unspecified()
	}
	return parsed.Addr().Unmap().WithZone("")
}

// ClientAddress returns the address by which ACLs know the sender of r: 0.0.0.0 behind a proxy.
func ClientAddress(r *http.Request) netip.Addr { return arrivalOf(r).from }

// WhyClosed returns why a request is refused, and which setting changes that. It returns nothing
// if the request may go on.
func (g Gate) WhyClosed(r *http.Request) string {
	a := arrivalOf(r)
	isLocal := a.from.IsLoopback()
	switch {
	case g.Listener == "":
		return "No listener of this broker lets people in by a password, or without a login. Add one that " +
			"speaks SASL_SSL with SCRAM, and asks for no client certificate."
	case !g.Login && !g.Open && !(g.Loopback && isLocal):
		return "This cluster has no login, so the console is closed. To let in this machine, set " +
			"varve.console.local.enable=true: that counts while varve.http.listen is a loopback address whose " +
			"metrics need no password. To let in everybody who reaches this port, set varve.console.open.enable=true."
	case a.proxied && !g.Proxy:
		return "This request seems to come through a proxy, which hides your address from ACLs and quotas. If a " +
			"proxy is meant to be in front of the console, set varve.console.proxy.enable=true."

		// The console lets nobody in whom the listener keeps out by its address.
	case !isLocal && g.ListenerIP.IsLoopback():
		return "Kafka clients reach this broker only from its own machine, and so does the console. The settings " +
			"listeners and varve.console.listener change that."
	case !isLocal && !g.ListenerChosen && !g.ListenerIP.IsUnspecified() && g.ListenerIP != a.at:
		return "Kafka clients reach this broker at another address than this one. To let people in here all the " +
			"same, name their listener in varve.console.listener."

	case g.Login && !isLocal && !a.encrypted && !g.PlaintextLogin:
		return "The console takes no password from another machine without TLS. Set " +
			"varve.http.security.protocol=SASL_SSL. Behind a proxy that encrypts, set " +
			"varve.console.plaintext.login.enable=true."
	case !g.Login && !g.knowsHost(a.host):
		return "The console does not know the name by which you have reached it. Use an IP address, or add the " +
			"name to varve.console.hosts."
	}
	return ""
}

// knowsHost returns true if no stranger's web site can have this name. Such a site could point its
// own name at the broker, and then read the console through a visitor's browser (DNS rebinding).
func (g Gate) knowsHost(host string) bool {
	if _, err := netip.ParseAddr(host); err == nil || host == "localhost" {
		return true
	}
	return slices.ContainsFunc(g.Hosts, func(known string) bool { return strings.EqualFold(known, host) })
}

package registry

import (
	"net/netip"
	"slices"
	"strings"
	"sync"

	"varve/metadata"
	"varve/security"
)

// ReadableByUsersOf returns a function that reports whether everyone who may read or write a topic may also read a
// subject. The function caches its results, so it is for one short task and one goroutine. It is nil if acls is nil.
func ReadableByUsersOf(acls *security.Authorizer, topic string) func(subject string) bool {
	if acls == nil {
		return nil
	}
	users := sync.OnceValue(func() []aclClient {
		return slices.DeleteFunc(aclClients(acls.Access()), func(c aclClient) bool {
			return !c.mayRead(acls, topic+"-value")
		})
	})
	results := map[string]bool{}
	return func(subject string) bool {
		if _, ok := results[subject]; !ok {
			results[subject] = !metadata.IsHidden(topic) && // its users return when it is undeleted
				!slices.ContainsFunc(users(), func(c aclClient) bool { return !c.mayRead(acls, subject) })
		}
		return results[subject]
	}
}

type aclClient struct{ principal, host string }

func (c aclClient) mayRead(acls *security.Authorizer, subject string) bool {
	_, topic := permission(opRead, subject)
	who := security.Principal(c.principal)
	return acls.Allows(who, c.host, opRead, topic) || acls.Allows(who, c.host, opRegister, topic)
}

// aclClients returns the clients that ACLs tell apart. The wildcards stand for the users and hosts that none names.
func aclClients(access *metadata.Access) (clients []aclClient) {
	const everybody = string(security.Everybody)
	hosts := map[string][]string{everybody: {"*"}}
	for _, acl := range access.ACLs {
		host := acl.Host
		if address, err := netip.ParseAddr(host); err == nil {
			host = address.Unmap().String()
		}
		if !slices.Contains(hosts[acl.Principal], host) {
			hosts[acl.Principal] = append(hosts[acl.Principal], host)
		}
	}
	for principal, own := range hosts {
		for _, host := range slices.Concat(own, hosts[everybody]) {
			clients = append(clients, aclClient{principal, host})
			// A range's text matches only its own ACLs, and an address in it also those of wider ranges.
			if address, _, isRange := strings.Cut(host, "/"); isRange {
				clients = append(clients, aclClient{principal, address})
			}
		}
	}
	return slices.Compact(clients)
}

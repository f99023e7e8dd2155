package security

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// AllowsSome returns true if there may be a resource of a type on which who may do an operation. An
// idempotent producer asks so before it writes anywhere (KIP-679).
//
// As Kafka (Authorizer.authorizeByResourceType), it looks for an ACL that allows the operation, and
// whose whole pattern no other ACL denies. An operation that another one implies does not count.
func (a *Authorizer) AllowsSome(who Principal, host string, operation kmsg.ACLOperation, on kmsg.ACLResourceType) bool {
	// The name stands for any resource, and is the one that Kafka asks for. This lets in super
	// users, and everybody in a cluster that is open to all: they need no ACL, so the search below
	// would miss them.
	if a.Allows(who, host, operation, Resource{on, "hardcode"}) {
		return true
	}

	var allowed []metadata.ACL
	deniedNames := map[string]bool{}
	deniedPrefixes := map[string]bool{}
	for _, acl := range a.Access().ACLs {
		from := newHosts(acl.Host)
		isFor := acl.Resource == on && (Principal(acl.Principal) == who || Principal(acl.Principal) == Everybody) &&
			(acl.Operation == operation || acl.Operation == kmsg.ACLOperationAll) && from.includes(host)
		switch {
		case !isFor:
		case acl.Allow:
			allowed = append(allowed, acl)
		case acl.Pattern == kmsg.ACLResourcePatternTypePrefixed:
			deniedPrefixes[acl.Name] = true
		default:
			deniedNames[acl.Name] = true
		}
	}

	if deniedNames[everything] {
		return false
	}

	// One allowing ACL is enough, unless a denial covers its whole pattern. A denied name covers
	// only the same literal name. A denied prefix covers each name and prefix that begins with it.
	// Only a denied wildcard covers the wildcard.
	for _, acl := range allowed {
		isLiteral := acl.Pattern != kmsg.ACLResourcePatternTypePrefixed
		switch {
		case isLiteral && acl.Name == everything:
			return true
		case isLiteral && deniedNames[acl.Name]:
		case !beginsWithAny(acl.Name, deniedPrefixes):
			return true
		}
	}
	return false
}

// beginsWithAny returns true if one of some prefixes is how a name begins.
func beginsWithAny(name string, prefixes map[string]bool) bool {
	for i := range len(name) + 1 {
		if prefixes[name[:i]] {
			return true
		}
	}
	return false
}

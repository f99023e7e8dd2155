package security

import (
	"slices"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// A ruleCache keeps the rules of the ACLs that were asked last. It is safe for concurrent use, and
// no caller waits for another.
type ruleCache struct {
	last     atomic.Pointer[arranged]
	renewing atomic.Bool // a caller replaces last
}

// arranged are the rules that the ACLs of access make.
type arranged struct {
	access *metadata.Access
	rules  *rules
}

// of returns rules that decide as the ACLs of access do, at least for one principal and resource.
func (c *ruleCache) of(access *metadata.Access, who Principal, on Resource) *rules {
	if last := c.last.Load(); last != nil && last.access == access {
		return last.rules
	}

	// Arranging thousands of ACLs takes milliseconds, so only one caller does it. Meanwhile the
	// others pick out the few that concern them.
	if !c.renewing.CompareAndSwap(false, true) {
		return arrange(concerning(access.ACLs, who, on))
	}
	defer c.renewing.Store(false)

	// A change of users or tokens leaves the rules as they are.
	next := &arranged{access: access}
	if last := c.last.Load(); last != nil && slices.Equal(last.access.ACLs, access.ACLs) {
		next.rules = last.rules
	} else {
		next.rules = arrange(access.ACLs)
	}
	c.last.Store(next)
	return next.rules
}

// concerning returns the ACLs that decide what a principal may do with a resource.
func concerning(acls []metadata.ACL, who Principal, on Resource) []metadata.ACL {
	var found []metadata.ACL
	for i := range acls {
		acl := &acls[i]
		if !isAbout(acl, on) {
			continue
		}

		// The first ACL stays whomever it is for: it shows that the resource is not open to all.
		principal := Principal(acl.Principal)
		if len(found) == 0 || principal == who || principal == Everybody {
			found = append(found, *acl)
		}
	}
	return found
}

// isAbout returns true if a resource fits the pattern of an ACL.
func isAbout(acl *metadata.ACL, on Resource) bool {
	switch {
	case acl.Resource != on.Type:
		return false
	case acl.Pattern == kmsg.ACLResourcePatternTypePrefixed:
		return strings.HasPrefix(on.Name, acl.Name)
	}
	return acl.Name == on.Name || acl.Name == everything
}

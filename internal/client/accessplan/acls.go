// Package accessplan checks changes of ACLs, users and quotas, and says what access they remove. Commands, apply files
// and the console's forms all plan by it.
package accessplan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/plan"
	"varve/internal/client/aclcheck"
	"varve/metadata"
	"varve/security"
)

// openSetting lets everybody use a resource until it gets its first ACL.
const openSetting = "allow.everyone.if.no.acl.found"

// ACLs are the rules that a cluster has now.
type ACLs struct {
	All    []metadata.ACL
	Open   *bool  // the value of openSetting; nil: unknown
	Caller string // the principal who makes the change; may be empty
}

// Create checks the ACLs of one rule, and plans to add them.
func (now ACLs) Create(rule []metadata.ACL) (plan.Plan, error) {
	if err := aclcheck.Check(rule); err != nil {
		return plan.Plan{}, err
	}
	return join(now.Change(rule, nil)), nil
}

// Delete plans to remove ACLs. It checks nothing, because an ACL that matches nothing must be deletable.
func (now ACLs) Delete(acls []metadata.ACL) plan.Plan { return join(now.Change(nil, acls)) }

func join(plans []plan.Plan) (all plan.Plan) {
	for _, p := range plans {
		all.Add(p)
	}
	return all
}

// Change returns a plan for each ACL of created and then of deleted, given that all of them are carried out.
func (now ACLs) Change(created, deleted []metadata.ACL) []plan.Plan {
	isDeleted := setOf(deleted)
	remaining := slices.DeleteFunc(slices.Concat(now.All, created), func(a metadata.ACL) bool { return isDeleted[a] })
	c := aclChange{ACLs: now, exists: setOf(now.All), before: authorizerOf(now.All), after: authorizerOf(remaining),
		named: map[security.Resource]bool{}}

	var plans []plan.Plan
	for _, a := range created {
		plans = append(plans, c.create(a))
	}
	for _, a := range deleted {
		plans = append(plans, c.delete(a))
	}
	return plans
}

// An aclChange compares what the brokers decide before and after a change.
type aclChange struct {
	ACLs
	exists        map[metadata.ACL]bool
	before, after *security.Authorizer
	named         map[security.Resource]bool // those that a plan already calls closed or opened
}

func (c aclChange) create(a metadata.ACL) (p plan.Plan) {
	switch {
	case c.exists[a]:
		p.Change("keeps %s, which exists already", security.Describe(a))
		return p
	case a.Allow:
		p.Change("adds %s", security.Describe(a))
	default:
		p.Remove("access, by adding %s%s", security.Describe(a), c.ownLoss(a))
	}

	on := sampleOf(a)
	staysOpen := c.after.Allows(security.Everybody, "*", kmsg.ACLOperationAll, on)
	if c.named[on] || hasACL(c.before, on) || staysOpen {
		return p
	}
	c.named[on] = true

	const lockedOut = "all access to %s that no ACL allows, except that of super users"
	switch {
	case c.Open == nil:
		p.Remove(lockedOut+", if the brokers have %s=true (which you may not read)", resourceOf(a), openSetting)
	case *c.Open:
		p.RemoveAsSideEffect(lockedOut+": %s=true ends with the first ACL", resourceOf(a), openSetting)
	}
	return p
}

func (c aclChange) delete(a metadata.ACL) (p plan.Plan) {
	on := sampleOf(a)
	opens := !hasACL(c.after, on) && c.Open != nil && *c.Open
	switch {
	case !a.Allow || opens:
		p.Remove("%s", security.Describe(a))
	case c.after.Allows(security.Principal(a.Principal), a.Host, a.Operation, on):
		p.Remove("%s, but another ACL still allows that", security.Describe(a))
	default:
		p.Remove("%s%s", security.Describe(a), c.ownLoss(a))
	}

	if opens && !c.named[on] {
		c.named[on] = true
		p.Change("opens %s to everybody, since no ACL remains and %s=true", resourceOf(a), openSetting)
	}
	return p
}

func (c aclChange) ownLoss(a metadata.ACL) string {
	if a.Principal == c.Caller || a.Principal == string(security.Everybody) {
		return "; you may lose this permission yourself"
	}
	return ""
}

func setOf(acls []metadata.ACL) map[metadata.ACL]bool {
	set := map[metadata.ACL]bool{}
	for _, a := range acls {
		set[a] = true
	}
	return set
}

func authorizerOf(acls []metadata.ACL) *security.Authorizer {
	access := &metadata.Access{ACLs: acls}
	return &security.Authorizer{Access: func() *metadata.Access { return access }}
}

func hasACL(rules *security.Authorizer, on security.Resource) bool {
	return !rules.Decide(security.Everybody, "*", kmsg.ACLOperationDescribe, on).Unmentioned
}

// sampleOf returns a resource that another ACL is about only if it is about all the resources of a.
func sampleOf(a metadata.ACL) security.Resource {
	if a.Pattern == kmsg.ACLResourcePatternTypePrefixed {
		return security.Resource{Type: a.Resource, Name: a.Name + "\x00"}
	}
	return security.Resource{Type: a.Resource, Name: a.Name}
}

// resourceOf returns what an ACL is about, in words.
func resourceOf(a metadata.ACL) string {
	kind := strings.ToLower(a.Resource.String())
	switch {
	case a.Resource == kmsg.ACLResourceTypeCluster:
		return "the cluster"
	case a.Pattern == kmsg.ACLResourcePatternTypePrefixed:
		return fmt.Sprintf("each %s with the prefix %q", kind, a.Name)
	case a.Name == "*":
		return "each " + kind
	}
	return fmt.Sprintf("%s %q", kind, a.Name)
}

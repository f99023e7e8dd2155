package security

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// Everybody is the principal of ACLs that are for all.
const Everybody Principal = "User:*"

// everything stands for all names as the name in an ACL, and for all hosts as its host.
const everything = "*"

// A Resource is something that a client needs a right on.
type Resource struct {
	Type kmsg.ACLResourceType
	Name string // never a pattern
}

// An Authorizer decides by access control lists, as Kafka's StandardAuthorizer does: super users
// may do everything; one ACL that denies goes before all that allow; what no ACL is about is
// denied. It is safe for concurrent use, and decisions do not wait for each other.
type Authorizer struct {
	// Access returns the ACLs that are in force. The same pointer means the same ACLs.
	Access func() *metadata.Access
	// SuperUsers may do everything (super.users).
	SuperUsers []Principal
	// OpenWithoutACL lets everybody use resources that no ACL is about
	// (allow.everyone.if.no.acl.found).
	OpenWithoutACL bool

	rules ruleCache
}

// Allows returns true if who, connected from host, may do an operation on a resource.
func (a *Authorizer) Allows(who Principal, host string, operation kmsg.ACLOperation, on Resource) bool {
	return a.Decide(who, host, operation, on).Allowed
}

// A Decision says what may be done, and why.
type Decision struct {
	Allowed bool
	// Because is the ACL that decided; nil: none did.
	Because *metadata.ACL
	// SuperUser is true if the client is a super user, for whom no ACL is looked at.
	SuperUser bool
	// Unmentioned is true if no ACL is about the resource, for any principal.
	Unmentioned bool
	// Hidden is true if the resource is a deleted topic, under its hidden name.
	Hidden bool
}

// Decide is Allows with the reason.
func (a *Authorizer) Decide(who Principal, host string, operation kmsg.ACLOperation, on Resource) Decision {
	if slices.Contains(a.SuperUsers, who) {
		return Decision{Allowed: true, SuperUser: true}
	}

	// The ACLs of a deleted topic are about the name that it had. Those of all names must not count
	// in their place. Followers ask for its offsets.
	if on.Type == kmsg.ACLResourceTypeTopic && metadata.IsHidden(on.Name) && operation != kmsg.ACLOperationDescribe {
		return Decision{Hidden: true}
	}

	rules := a.rules.of(a.Access(), who, on)
	search := search{who: who, host: host, operation: bit(operation)}
	if int(on.Type) < len(rules.byResource) {
		rules.byResource[on.Type].each(on.Name, search.consider)
	}

	// One ACL that denies wins over all that allow.
	switch {
	case search.denied != nil:
		return Decision{Because: search.denied}
	case search.allowed != nil:
		return Decision{Allowed: true, Because: search.allowed}
	case !search.mentioned:
		return Decision{Allowed: a.OpenWithoutACL, Unmentioned: true}
	}
	return Decision{}
}

// String says the decision in words, for the person who asks why.
func (d Decision) String() string {
	verdict := "denied"
	if d.Allowed {
		verdict = "allowed"
	}
	switch {
	case d.SuperUser:
		return verdict + ": a super user may do everything"
	case d.Hidden:
		return verdict + ": this is a deleted topic"
	case d.Because != nil:
		return verdict + " by " + Describe(*d.Because)
	case d.Unmentioned && d.Allowed:
		return verdict + ": no ACL is about this resource, and allow.everyone.if.no.acl.found is true"
	case d.Unmentioned:
		return verdict + ": no ACL is about this resource"
	}
	return verdict + ": ACLs are about this resource, and none of them is for this principal, host and operation"
}

// Describe returns an ACL in words.
func Describe(a metadata.ACL) string {
	verb := "denies"
	if a.Allow {
		verb = "allows"
	}
	return fmt.Sprintf("the ACL that %s %s %s on %s %s %q from host %s", verb, a.Principal, a.Operation,
		strings.ToLower(a.Pattern.String()), strings.ToLower(a.Resource.String()), a.Name, a.Host)
}

// A search goes through the ACLs of a resource for one request.
type search struct {
	who       Principal
	host      string
	operation operations

	mentioned       bool
	denied, allowed *metadata.ACL
}

// consider looks at the ACLs of one pattern that the resource fits. It returns false after an ACL
// that denies: no further one can change that.
func (s *search) consider(p *patternRules) bool {
	s.mentioned = true
	for _, rules := range [][]rule{p.everybody, p.of[s.who]} {
		for i := range rules {
			r := &rules[i]
			if r.operations&s.operation == 0 || !r.from.includes(s.host) {
				continue
			}
			if !r.acl.Allow {
				s.denied = &r.acl
				return false
			}
			s.allowed = &r.acl
		}
	}
	return true
}

// hosts are the addresses that an ACL is for.
type hosts struct {
	all   bool
	one   string
	some  netip.Prefix // a range of addresses, which ACLs of Kafka cannot name
	isNet bool
}

// newHosts reads the host of an ACL. Kafka compares it with an address of IPv6 as Java writes that,
// with all its zeros, so ACLs that were made for Kafka have it so.
func newHosts(text string) hosts {
	if address, err := netip.ParseAddr(text); err == nil {
		return hosts{one: address.Unmap().String()}
	}
	prefix, err := netip.ParsePrefix(text)
	return hosts{all: text == everything, one: text, some: prefix, isNet: err == nil}
}

func (h *hosts) includes(host string) bool {
	if h.all || h.one == host {
		return true
	}
	if !h.isNet {
		return false
	}

	address, err := netip.ParseAddr(host)
	return err == nil && h.some.Contains(address.Unmap().WithZone("")) // no range has a zone
}

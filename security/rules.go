package security

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// rules are ACLs, arranged so that those about one resource are found without looking at the
// others.
type rules struct {
	byResource [kmsg.ACLResourceTypeUser + 1]resourceRules
}

// resourceRules are the ACLs about resources of one type.
type resourceRules struct {
	literal  map[string]*patternRules
	prefixed map[string]*patternRules

	// lengths has the lengths of the prefixes that begin with each byte, ascending. A name is
	// looked up once for each length of its first byte. nil: there is no prefix.
	lengths *[256][]int
}

// patternRules are the ACLs of one pattern.
type patternRules struct {
	everybody []rule
	of        map[Principal][]rule
}

// A rule is one ACL, ready to be compared.
type rule struct {
	acl        metadata.ACL
	operations operations
	from       hosts
}

// each calls f for each pattern that a name fits, until f returns false.
func (r *resourceRules) each(name string, f func(*patternRules) bool) {
	for _, literal := range [...]string{name, everything} {
		if p := r.literal[literal]; p != nil && !f(p) {
			return
		}
		// Both literals are the same then, and f must not see its ACLs twice.
		if name == everything {
			break
		}
	}

	if r.lengths == nil {
		return
	}

	// The lengths ascend, so the first one that is too long ends the search.
	for _, length := range r.lengths[firstByte(name)] {
		if length > len(name) {
			return
		}
		if p := r.prefixed[name[:length]]; p != nil && !f(p) {
			return
		}
	}
}

// operations is a set: bit i is the operation with number i.
type operations uint32

func bit(o kmsg.ACLOperation) operations { return 1 << o }

// covered returns the operations that an ACL decides. One that allows to read or to change
// something also allows to describe it. One that denies does not deny more than it names (AclEntry,
// StandardAuthorizerData.findResult).
func covered(a metadata.ACL) operations {
	if a.Operation == kmsg.ACLOperationAll {
		return ^operations(0)
	}

	covers := bit(a.Operation)
	if !a.Allow {
		return covers
	}
	switch a.Operation {
	case kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDelete, kmsg.ACLOperationAlter:
		covers |= bit(kmsg.ACLOperationDescribe)
	case kmsg.ACLOperationAlterConfigs:
		covers |= bit(kmsg.ACLOperationDescribeConfigs)
	}
	return covers
}

// arrange returns the rules of ACLs.
func arrange(acls []metadata.ACL) *rules {
	all := &rules{}
	for _, a := range acls {
		if int(a.Resource) >= len(all.byResource) || a.Resource < 0 {
			continue // of a later release
		}

		r := &all.byResource[a.Resource]
		patterns := &r.literal
		if a.Pattern == kmsg.ACLResourcePatternTypePrefixed {
			patterns = &r.prefixed
		}
		if *patterns == nil {
			*patterns = map[string]*patternRules{}
		}

		p := (*patterns)[a.Name]
		if p == nil {
			p = &patternRules{of: map[Principal][]rule{}}
			(*patterns)[a.Name] = p
		}

		one := rule{acl: a, operations: covered(a), from: newHosts(a.Host)}
		if Principal(a.Principal) == Everybody {
			p.everybody = append(p.everybody, one)
			continue
		}
		p.of[Principal(a.Principal)] = append(p.of[Principal(a.Principal)], one)
	}

	for i := range all.byResource {
		r := &all.byResource[i]
		r.lengths = lengthsOf(r.prefixed)
	}
	return all
}

// lengthsOf returns resourceRules.lengths for the prefixes.
func lengthsOf(prefixed map[string]*patternRules) *[256][]int {
	if len(prefixed) == 0 {
		return nil
	}

	var lengths [256][]int
	for prefix := range prefixed {
		first := firstByte(prefix)
		lengths[first] = append(lengths[first], len(prefix))
	}

	// The empty prefix fits every name, whatever it begins with.
	for i := range lengths {
		if prefixed[""] != nil {
			lengths[i] = append(lengths[i], 0)
		}
		slices.Sort(lengths[i])
		lengths[i] = slices.Compact(lengths[i])
	}
	return &lengths
}

// firstByte returns 0 for the empty name.
func firstByte(name string) byte {
	if name == "" {
		return 0
	}
	return name[0]
}

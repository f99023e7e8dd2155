package server

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// aclFilter selects ACLs (AclBindingFilter). What is nil, or of a type's value ANY, selects all.
type aclFilter struct {
	resource   kmsg.ACLResourceType
	pattern    kmsg.ACLResourcePatternType
	name       *string
	principal  *string
	host       *string
	operation  kmsg.ACLOperation
	permission kmsg.ACLPermissionType
}

// check refuses values that no release knows.
func (f *aclFilter) check() *kafkaerr.Error {
	if f.resource <= 0 || f.pattern <= 0 || f.operation <= 0 || f.permission <= 0 {
		return kafkaerr.New(kerr.InvalidRequest, "The AclBindingFilter must not contain UNKNOWN elements.")
	}
	return nil
}

func (f *aclFilter) selected(all []metadata.ACL) []metadata.ACL {
	var some []metadata.ACL
	for _, a := range all {
		if f.selects(&a) {
			some = append(some, a)
		}
	}
	return some
}

func (f *aclFilter) selects(a *metadata.ACL) bool {
	return (f.resource == kmsg.ACLResourceTypeAny || f.resource == a.Resource) &&
		f.selectsPattern(a) &&
		(f.principal == nil || *f.principal == a.Principal) &&
		(f.host == nil || *f.host == a.Host) &&
		(f.operation == kmsg.ACLOperationAny || f.operation == a.Operation) &&
		(f.permission == kmsg.ACLPermissionTypeAny || f.permission == permissionOf(*a))
}

// selectsPattern follows ResourcePatternFilter.matches: MATCH selects whatever is about a resource
// with the name.
func (f *aclFilter) selectsPattern(a *metadata.ACL) bool {
	matching := f.pattern == kmsg.ACLResourcePatternTypeMatch
	switch {
	case !matching && f.pattern != kmsg.ACLResourcePatternTypeAny && f.pattern != a.Pattern:
		return false
	case f.name == nil:
		return true
	case !matching:
		return *f.name == a.Name
	case a.Pattern == kmsg.ACLResourcePatternTypePrefixed:
		return strings.HasPrefix(*f.name, a.Name)
	}
	return *f.name == a.Name || a.Name == "*"
}

package security

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/client/aclcheck"
	"varve/internal/client/clusterfile"
	"varve/metadata"
	"varve/security"
)

// aclFlags are the flags by which rpk names ACLs. They say which ones to create, or are a filter.
type aclFlags struct {
	allow, deny                     aclGrantees
	topics, groups, transactionalID []string
	cluster                         bool
	operationNames                  []string
	patternName                     string

	// read fills these in.
	operations []kmsg.ACLOperation
	pattern    kmsg.ACLResourcePatternType
	resources  []security.Resource
}

// aclGrantees are those who are allowed something, or those who are denied it.
type aclGrantees struct{ principals, hosts []string }

func (g aclGrantees) isEmpty() bool { return len(g.principals)+len(g.hosts) == 0 }

// AddFlags adds the flags to a command. pattern is the default of --resource-pattern-type.
func (f *aclFlags) addFlags(cmd *cobra.Command, pattern, patterns string) {
	// The names of certificates and groups may have commas. So these flags are repeated.
	flags := cmd.Flags()
	flags.StringArrayVar(&f.allow.principals, "allow-principal", nil,
		"who is allowed, as alice or User:alice; may be repeated")
	flags.StringArrayVar(&f.deny.principals, "deny-principal", nil, "who is denied; may be repeated")
	flags.StringArrayVar(&f.groups, "group", nil, "a group, or *; may be repeated")
	flags.StringArrayVar(&f.transactionalID, "transactional-id", nil, "a transactional id, or *; may be repeated")

	flags.StringArrayVar(&f.allow.hosts, "allow-host", nil, "from which IP addresses it is allowed")
	flags.StringArrayVar(&f.deny.hosts, "deny-host", nil, "from which IP addresses it is denied")
	flags.StringArrayVar(&f.topics, "topic", nil, "topics, or *")
	flags.BoolVar(&f.cluster, "cluster", false, "the cluster itself")
	flags.StringArrayVar(&f.operationNames, "operation", nil, "what, as read,write or all")
	flags.StringVar(&f.patternName, "resource-pattern-type", pattern, patterns)
}

// read checks the flags, and fills in what they mean.
func (f *aclFlags) read() error {
	for _, list := range []*[]string{&f.topics, &f.allow.hosts, &f.deny.hosts, &f.operationNames} {
		if len(*list) > 0 {
			*list = strings.Split(strings.Join(*list, ","), ",")
		}
	}
	// A variable of the shell that is not set must not widen a filter.
	if slices.Contains(slices.Concat(f.allow.principals, f.deny.principals, f.allow.hosts, f.deny.hosts, f.topics,
		f.groups, f.transactionalID), "") {
		return errors.New("a principal, host or resource is empty: name it, or leave out its flag")
	}

	f.operations = nil
	for _, name := range f.operationNames {
		operation, err := clusterfile.ParseOperation(name)
		if err != nil {
			return fmt.Errorf("--operation: %w", err)
		}
		f.operations = append(f.operations, operation)
	}

	var err error
	if f.pattern, err = kmsg.ParseACLResourcePatternType(f.patternName); err != nil {
		return fmt.Errorf("--resource-pattern-type %s: take literal or prefixed, or in a filter any or match",
			f.patternName)
	}

	f.resources = slices.Concat(resourcesOf(kmsg.ACLResourceTypeTopic, f.topics...),
		resourcesOf(kmsg.ACLResourceTypeGroup, f.groups...),
		resourcesOf(kmsg.ACLResourceTypeTransactionalId, f.transactionalID...))
	if f.cluster {
		f.resources = append(f.resources, resourcesOf(kmsg.ACLResourceTypeCluster, clusterfile.ClusterName)...)
	}
	return nil
}

func resourcesOf(kind kmsg.ACLResourceType, names ...string) []security.Resource {
	var resources []security.Resource
	for _, name := range names {
		resources = append(resources, security.Resource{Type: kind, Name: name})
	}
	return resources
}

// combine returns an ACL for each combination of principal, host, resource and operation.
func (f *aclFlags) combine() ([]metadata.ACL, error) {
	switch {
	case len(f.allow.principals)+len(f.deny.principals) == 0:
		return nil, errors.New("for whom? Give --allow-principal or --deny-principal")
	case len(f.allow.principals) == 0 && !f.allow.isEmpty(), len(f.deny.principals) == 0 && !f.deny.isEmpty():
		return nil, errors.New("--allow-host goes with --allow-principal, and --deny-host with --deny-principal")
	case len(f.resources) == 0:
		return nil, errors.New("on what? Give --topic, --group, --transactional-id or --cluster")
	case len(f.operations) == 0:
		return nil, errors.New("to do what? Give --operation, as in --operation read,describe")
	case f.pattern != kmsg.ACLResourcePatternTypeLiteral && f.pattern != kmsg.ACLResourcePatternTypePrefixed:
		return nil, fmt.Errorf("--resource-pattern-type %s: a new ACL is literal or prefixed", f.patternName)
	}

	var acls []metadata.ACL
	for _, a := range slices.Concat(f.deny.begin(false), f.allow.begin(true)) {
		for _, resource := range f.resources {
			a.Resource = resource.Type
			a.Name = resource.Name
			a.Pattern = f.pattern
			if resource.Type == kmsg.ACLResourceTypeCluster { // there is only one
				a.Pattern = kmsg.ACLResourcePatternTypeLiteral
			}
			for _, operation := range f.operations {
				a.Operation = operation
				acls = append(acls, a)
			}
		}
	}
	if err := aclcheck.Check(acls); err != nil { // before any broker is asked
		return nil, err
	}
	return acls, nil
}

// begin returns an ACL for each principal and host. They lack their resources and operations.
func (g aclGrantees) begin(allow bool) []metadata.ACL {
	hosts := g.hosts
	if len(hosts) == 0 {
		hosts = []string{"*"}
	}
	var acls []metadata.ACL
	for _, principal := range g.principals {
		for _, host := range hosts {
			acls = append(acls, metadata.ACL{Principal: clusterfile.Principal(principal), Host: host, Allow: allow})
		}
	}
	return acls
}

// selectsAll returns true if the filter names no principal, host, resource or operation.
func (f *aclFlags) selectsAll() bool {
	return f.allow.isEmpty() && f.deny.isEmpty() && len(f.resources)+len(f.operations) == 0
}

// among returns those of acls that the filter matches.
func (f *aclFlags) among(acls []metadata.ACL) []metadata.ACL {
	return slices.DeleteFunc(slices.Clone(acls), func(a metadata.ACL) bool { return !f.selects(a) })
}

// selects returns true if the filter matches an ACL. What the flags do not name matches everything.
func (f *aclFlags) selects(a metadata.ACL) bool {
	grantees := f.deny
	if a.Allow {
		grantees = f.allow
	}
	isPrincipal := func(name string) bool { return clusterfile.Principal(name) == a.Principal }
	matchesPattern := f.pattern == kmsg.ACLResourcePatternTypeAny || f.pattern == kmsg.ACLResourcePatternTypeMatch ||
		f.pattern == a.Pattern

	switch {
	case grantees.isEmpty() && (!f.allow.isEmpty() || !f.deny.isEmpty()),
		len(grantees.principals) > 0 && !slices.ContainsFunc(grantees.principals, isPrincipal),
		len(grantees.hosts) > 0 && !slices.Contains(grantees.hosts, a.Host),
		len(f.operations) > 0 && !slices.Contains(f.operations, a.Operation),
		!matchesPattern:
		return false
	}
	return len(f.resources) == 0 ||
		slices.ContainsFunc(f.resources, func(r security.Resource) bool { return f.isAbout(a, r) })
}

// isAbout returns true if an ACL has the name of a resource. With the pattern type match, it is
// enough that the ACL counts for the resource.
func (f *aclFlags) isAbout(a metadata.ACL, r security.Resource) bool {
	switch {
	case a.Resource != r.Type:
		return false
	case f.pattern != kmsg.ACLResourcePatternTypeMatch:
		return a.Name == r.Name
	case a.Pattern == kmsg.ACLResourcePatternTypePrefixed:
		return strings.HasPrefix(r.Name, a.Name)
	}
	return a.Name == r.Name || a.Name == "*"
}

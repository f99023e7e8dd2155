package server

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// Without an authorizer the ACL APIs answer SECURITY_DISABLED, from which tools learn that there is
// nothing to show.
var (
	_ = register(api{key: kmsg.DescribeACLs, min: 1, max: 3, needs: rights{{toDescribe, onCluster}},
		handle: handleDescribeACLs})
	_ = register(api{key: kmsg.CreateACLs, min: 1, max: 3, slow: true, needs: rights{{toAlter, onCluster}},
		refuse: refuseCreateACLs, handle: handleCreateACLs})
	_ = register(api{key: kmsg.DeleteACLs, min: 1, max: 3, current: true, needs: rights{{toAlter, onCluster}},
		refuse: refuseDeleteACLs, handle: handleDeleteACLs})
)

// lastOperation is TWO_PHASE_COMMIT (KIP-939), the highest operation that Kafka 4.3 knows.
const lastOperation kmsg.ACLOperation = 15

var errNoAuthorizer = kafkaerr.New(kerr.SecurityDisabled, "No Authorizer is configured.")

// handleDescribeACLs lists what a filter selects, grouped by the pattern of resources.
func handleDescribeACLs(_ context.Context, s *Server, r *request) reply {
	resp := kmsg.NewPtrDescribeACLsResponse()
	req := r.Request.(*kmsg.DescribeACLsRequest)
	filter := aclFilter{req.ResourceType, req.ResourcePatternType, req.ResourceName, req.Principal, req.Host,
		req.Operation, req.PermissionType}

	err := filter.check()
	if !s.hasACLs {
		err = kafkaerr.New(kerr.SecurityDisabled, "No Authorizer is configured on the broker")
	}
	if err != nil {
		resp.ErrorCode = s.code(err)
		resp.ErrorMessage = explain(err)
		return answer(resp)
	}

	for _, a := range filter.selected(s.access().ACLs) {
		i := slices.IndexFunc(resp.Resources, func(r kmsg.DescribeACLsResponseResource) bool {
			return r.ResourceType == a.Resource && r.ResourcePatternType == a.Pattern && r.ResourceName == a.Name
		})

		if i < 0 {
			resource := kmsg.NewDescribeACLsResponseResource()
			resource.ResourceType = a.Resource
			resource.ResourcePatternType = a.Pattern
			resource.ResourceName = a.Name
			resp.Resources = append(resp.Resources, resource)
			i = len(resp.Resources) - 1
		}

		one := kmsg.NewDescribeACLsResponseResourceACL()
		one.Principal = a.Principal
		one.Host = a.Host
		one.Operation = a.Operation
		one.PermissionType = permissionOf(a)
		resp.Resources[i].ACLs = append(resp.Resources[i].ACLs, one)
	}
	return answer(resp)
}

// handleCreateACLs adds those that are right. What is wrong with one does not keep out the others.
func handleCreateACLs(_ context.Context, s *Server, r *request) reply {
	if !s.hasACLs {
		return answer(refuseCreateACLs(r.Request, errNoAuthorizer))
	}

	creations := r.Request.(*kmsg.CreateACLsRequest).Creations
	refusals := make([]*kafkaerr.Error, len(creations))
	var acls []metadata.ACL
	for i, c := range creations {
		acl := metadata.ACL{Resource: c.ResourceType, Pattern: c.ResourcePatternType, Name: c.ResourceName,
			Principal: c.Principal, Host: c.Host, Operation: c.Operation,
			Allow: c.PermissionType == kmsg.ACLPermissionTypeAllow}

		refusals[i] = checkACL(acl, c.PermissionType)
		if refusals[i] == nil {
			acls = append(acls, acl)
		}
	}

	return later(func(ctx context.Context) reply {
		var failure *kafkaerr.Error
		if len(acls) > 0 {
			failure = s.refusal(s.cfg.Access.CreateACLs(ctx, acls))
			s.refresh(ctx)
		}

		// Postgres takes all valid ACLs or none, so they share its error.
		resp := kmsg.NewPtrCreateACLsResponse()
		for _, err := range refusals {
			result := kmsg.NewCreateACLsResponseResult()
			if err == nil {
				err = failure
			}
			if err != nil {
				result.ErrorCode = err.Code.Code
				result.ErrorMessage = &err.Sentence
			}
			resp.Results = append(resp.Results, result)
		}
		return answer(resp)
	})
}

// checkACL refuses what Kafka refuses (AclApis, AclControlManager.validateNewAcl).
func checkACL(a metadata.ACL, permission kmsg.ACLPermissionType) *kafkaerr.Error {
	invalid := func(format string, args ...any) *kafkaerr.Error {
		return kafkaerr.New(kerr.InvalidRequest, format, args...)
	}

	kind, _, hasColon := strings.Cut(a.Principal, ":")
	switch {
	case a.Resource == onCluster && a.Name != theCluster.Name:
		return invalid("The only valid name for the CLUSTER resource is %s", theCluster.Name)
	case a.Name == "":
		return invalid("Invalid empty resource name")
	case a.Pattern != kmsg.ACLResourcePatternTypeLiteral && a.Pattern != kmsg.ACLResourcePatternTypePrefixed:
		return invalid("Invalid patternType %s", a.Pattern)
	case permission != kmsg.ACLPermissionTypeAllow && permission != kmsg.ACLPermissionTypeDeny:
		return invalid("Invalid permissionType %s", permission)
	case a.Operation <= kmsg.ACLOperationAny || a.Operation > lastOperation:
		return invalid("Invalid operation %s", a.Operation)
	case a.Resource <= kmsg.ACLResourceTypeAny || a.Resource > onUser:
		return invalid("Invalid resourceType %s", a.Resource)
	case !hasColon || kind == "":
		return invalid("Could not parse principal from `%s` (no colon is present separating the principal type from "+
			"the principal name)", a.Principal)
	}
	return nil
}

// handleDeleteACLs removes what filters select, and tells which those were.
func handleDeleteACLs(_ context.Context, s *Server, r *request) reply {
	if !s.hasACLs {
		return answer(refuseDeleteACLs(r.Request, errNoAuthorizer))
	}

	all := s.access().ACLs
	filters := r.Request.(*kmsg.DeleteACLsRequest).Filters
	refusals := make([]*kafkaerr.Error, len(filters))
	selected := make([][]metadata.ACL, len(filters))

	var gone []metadata.ACL
	for i, f := range filters {
		filter := aclFilter{f.ResourceType, f.ResourcePatternType, f.ResourceName, f.Principal, f.Host, f.Operation,
			f.PermissionType}

		// Several filters may select one ACL. It is deleted once, and each filter names it.
		refusals[i] = filter.check()
		if refusals[i] == nil {
			selected[i] = filter.selected(all)
			gone = append(gone, selected[i]...)
		}
	}

	return later(func(ctx context.Context) reply {
		var failure *kafkaerr.Error
		if len(gone) > 0 {
			failure = s.refusal(s.cfg.Access.DeleteACLs(ctx, gone))
			s.refresh(ctx)
		}

		resp := kmsg.NewPtrDeleteACLsResponse()
		for i, err := range refusals {
			if err == nil {
				err = failure
			}
			resp.Results = append(resp.Results, deletionResult(selected[i], err))
		}
		return answer(resp)
	})
}

// deletionResult tells which ACLs a filter has removed, or why none.
func deletionResult(gone []metadata.ACL, err *kafkaerr.Error) kmsg.DeleteACLsResponseResult {
	result := kmsg.NewDeleteACLsResponseResult()
	if err != nil {
		result.ErrorCode = err.Code.Code
		result.ErrorMessage = &err.Sentence
		return result
	}

	for _, a := range gone {
		m := kmsg.NewDeleteACLsResponseResultMatchingACL()
		m.ResourceType = a.Resource
		m.ResourcePatternType = a.Pattern
		m.ResourceName = a.Name
		m.Principal = a.Principal
		m.Host = a.Host
		m.Operation = a.Operation
		m.PermissionType = permissionOf(a)
		result.MatchingACLs = append(result.MatchingACLs, m)
	}
	return result
}

func permissionOf(a metadata.ACL) kmsg.ACLPermissionType {
	if a.Allow {
		return kmsg.ACLPermissionTypeAllow
	}
	return kmsg.ACLPermissionTypeDeny
}

func refuseCreateACLs(req kmsg.Request, err *kafkaerr.Error) kmsg.Response {
	resp := kmsg.NewPtrCreateACLsResponse()
	for range req.(*kmsg.CreateACLsRequest).Creations {
		result := kmsg.NewCreateACLsResponseResult()
		result.ErrorCode = err.Code.Code
		result.ErrorMessage = &err.Sentence
		resp.Results = append(resp.Results, result)
	}
	return resp
}

func refuseDeleteACLs(req kmsg.Request, err *kafkaerr.Error) kmsg.Response {
	resp := kmsg.NewPtrDeleteACLsResponse()
	for range req.(*kmsg.DeleteACLsRequest).Filters {
		resp.Results = append(resp.Results, deletionResult(nil, err))
	}
	return resp
}

package kafkaops

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// aclError returns the error of a code in an answer about ACLs; nil: all is well.
func aclError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	switch {
	case errors.Is(err, kerr.SecurityDisabled):
		return WithMessage(err, "the brokers have no ACLs. Start them with authorizer.class.name="+StandardAuthorizer)
	case message != nil:
		return WithMessage(err, *message)
	}
	return err
}

// PermissionType returns whether an ACL allows or denies, as Kafka's protocol has it.
func PermissionType(a metadata.ACL) kmsg.ACLPermissionType {
	if a.Allow {
		return kmsg.ACLPermissionTypeAllow
	}
	return kmsg.ACLPermissionTypeDeny
}

// FetchACLs returns all ACLs of a cluster, by principal and resource.
func FetchACLs(ctx context.Context, client *kgo.Client) ([]metadata.ACL, error) {
	request := kmsg.NewPtrDescribeACLsRequest()
	request.ResourceType = kmsg.ACLResourceTypeAny
	request.ResourcePatternType = kmsg.ACLResourcePatternTypeAny
	request.Operation = kmsg.ACLOperationAny
	request.PermissionType = kmsg.ACLPermissionTypeAny
	answer, err := request.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}

	var acls []metadata.ACL
	for _, r := range answer.Resources {
		for _, a := range r.ACLs {
			acls = append(acls, metadata.ACL{Resource: r.ResourceType, Pattern: r.ResourcePatternType,
				Name: r.ResourceName, Principal: a.Principal, Host: a.Host, Operation: a.Operation,
				Allow: a.PermissionType == kmsg.ACLPermissionTypeAllow})
		}
	}
	slices.SortFunc(acls, func(a, b metadata.ACL) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Resource, b.Resource),
			cmp.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Operation, b.Operation),
			cmp.Compare(a.Host, b.Host), cmp.Compare(PermissionType(a), PermissionType(b)))
	})
	return acls, aclError(answer.ErrorCode, answer.ErrorMessage)
}

// An ACLChange creates or deletes ACLs in one request. It returns an error or nil for each of them.
type ACLChange func(ctx context.Context, client *kgo.Client, acls []metadata.ACL) []error

// SendACLs is the ACLChange that creates.
func SendACLs(ctx context.Context, client *kgo.Client, acls []metadata.ACL) []error {
	request := kmsg.NewPtrCreateACLsRequest()
	for _, a := range acls {
		request.Creations = append(request.Creations, kmsg.CreateACLsRequestCreation{ResourceType: a.Resource,
			ResourceName: a.Name, ResourcePatternType: a.Pattern, Principal: a.Principal, Host: a.Host,
			Operation: a.Operation, PermissionType: PermissionType(a)})
	}
	answer, err := request.RequestWith(ctx, client)
	if err != nil || len(answer.Results) != len(acls) {
		return slices.Repeat([]error{cmp.Or(err, ErrNoResponse)}, len(acls))
	}

	var failures []error
	for _, result := range answer.Results {
		failures = append(failures, aclError(result.ErrorCode, result.ErrorMessage))
	}
	return failures
}

// WithdrawACLs is the ACLChange that deletes. Each of its filters matches one ACL and no other.
func WithdrawACLs(ctx context.Context, client *kgo.Client, acls []metadata.ACL) []error {
	request := kmsg.NewPtrDeleteACLsRequest()
	for _, a := range acls {
		request.Filters = append(request.Filters, kmsg.DeleteACLsRequestFilter{ResourceType: a.Resource,
			ResourceName: &a.Name, ResourcePatternType: a.Pattern, Principal: &a.Principal, Host: &a.Host,
			Operation: a.Operation, PermissionType: PermissionType(a)})
	}
	answer, err := request.RequestWith(ctx, client)
	if err != nil || len(answer.Results) != len(acls) {
		return slices.Repeat([]error{cmp.Or(err, ErrNoResponse)}, len(acls))
	}

	var failures []error
	for _, result := range answer.Results {
		err := aclError(result.ErrorCode, result.ErrorMessage)
		for _, matched := range result.MatchingACLs {
			err = cmp.Or(err, aclError(matched.ErrorCode, matched.ErrorMessage))
		}
		failures = append(failures, err)
	}
	return failures
}

// StandardAuthorizer is the authorizer.class.name of brokers that have ACLs.
const StandardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

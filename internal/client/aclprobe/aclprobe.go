// Package aclprobe finds out whether a client's lists of topics and groups are complete. Brokers leave out
// what ACLs hide, and do not say so.
package aclprobe

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// probeName stands for the topics that no ACL names.
const probeName = "varve-permission-check"

// SeesAllGroups is SeesAll for groups alone.
func SeesAllGroups(ctx context.Context, client *kgo.Client) error {
	_, err := topicACLs(ctx, client)
	return err
}

// topicACLs needs the permission that also lists all groups. It returns nil if the brokers have no authorizer.
func topicACLs(ctx context.Context, client *kgo.Client) (*kmsg.DescribeACLsResponse, error) {
	acls := kmsg.NewPtrDescribeACLsRequest()
	acls.ResourceType = kmsg.ACLResourceTypeTopic
	acls.ResourcePatternType = kmsg.ACLResourcePatternTypeAny
	acls.Operation = kmsg.ACLOperationAny
	acls.PermissionType = kmsg.ACLPermissionTypeAny
	listed, err := acls.RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(listed.ErrorCode)
	}
	switch {
	case errors.Is(err, kerr.SecurityDisabled):
		return nil, nil
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return nil, errors.New("ACLs may hide topics and groups: this user lacks Describe on the cluster")
	case err != nil:
		return nil, fmt.Errorf("it is unknown whether ACLs hide topics or groups: %w", err)
	}
	return listed, nil
}

// SeesAll returns nil if brokers list all topics and groups to the client. Otherwise the error names the
// missing permission, or says why that is unknown.
func SeesAll(ctx context.Context, client *kgo.Client) error {
	listed, err := topicACLs(ctx, client)
	if listed == nil {
		return err
	}

	// Only brokers know the client's principal and the super users, so they decide on one name for each
	// pattern. They check the permission before they look for the topic.
	probe := kmsg.NewPtrMetadataRequest()
	probe.AllowAutoTopicCreation = false
	probe.Topics = []kmsg.MetadataRequestTopic{{Topic: new(probeName)}}
	for _, r := range listed.Resources {
		name := r.ResourceName
		if r.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed {
			name += probeName
		}
		if name != "*" {
			probe.Topics = append(probe.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
	}

	// Sent through the client, the refusals would enter its metadata cache and fail later listings.
	var resp *kmsg.MetadataResponse
	for _, broker := range append(client.DiscoveredBrokers(), client.SeedBrokers()...) {
		if resp, err = probe.RequestWith(ctx, broker); err == nil {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("it is unknown whether ACLs hide topics: %w", err)
	}
	for _, t := range resp.Topics {
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			return errors.New("ACLs may hide topics: this user lacks Describe on some topic names")
		}
	}
	return nil
}

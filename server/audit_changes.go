package server

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
	"varve/security"
)

// A change is one thing that a request was to change.
type change struct {
	on     string // type of the resource, as ACLs or configurations name it
	name   string
	detail string // what was changed of it, without values that may be secret
	code   int16  // 0: it was changed
}

// changesOf lists what a request was to change, with the outcomes that its answer tells.
func changesOf(req kmsg.Request, resp kmsg.Response) []change {
	// Most answers have a list of topics or groups, which listedChanges reads. These are the
	// others.
	switch req := req.(type) {
	case *kmsg.CreateACLsRequest:
		return createdACLs(req, resp.(*kmsg.CreateACLsResponse))
	case *kmsg.DeleteACLsRequest:
		return deletedACLs(resp.(*kmsg.DeleteACLsResponse))
	case *kmsg.AlterConfigsRequest, *kmsg.IncrementalAlterConfigsRequest:
		return alteredConfigs(req, resp)
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		var all []change
		for _, user := range resp.(*kmsg.AlterUserSCRAMCredentialsResponse).Results {
			all = append(all, change{on: kmsg.ACLResourceTypeUser.String(), name: user.User, code: user.ErrorCode})
		}
		return all

	case *kmsg.AlterClientQuotasRequest:
		return alteredQuotas(resp.(*kmsg.AlterClientQuotasResponse))
	case *kmsg.CreateDelegationTokenRequest:
		token := resp.(*kmsg.CreateDelegationTokenResponse)
		return []change{{on: onUser.String(), name: token.PrincipalType + ":" + token.PrincipalName,
			detail: "delegation token " + token.TokenID, code: token.ErrorCode}}
	case *kmsg.UnregisterBrokerRequest:
		return []change{{on: kmsg.ConfigResourceTypeBroker.String(), name: strconv.Itoa(int(req.BrokerID)),
			code: firstError(reflect.ValueOf(resp).Elem())}}
	case *kmsg.UpdateFeaturesRequest:
		var all []change
		for _, u := range req.FeatureUpdates {
			all = append(all, change{on: onCluster.String(), name: theCluster.Name,
				detail: fmt.Sprintf("%s=%d", u.Feature, u.MaxVersionLevel),
				code:   resp.(*kmsg.UpdateFeaturesResponse).ErrorCode})
		}
		return all
	case *kmsg.OffsetDeleteRequest:
		return []change{{on: onGroup.String(), name: req.Group, detail: "committed offsets",
			code: firstError(reflect.ValueOf(resp).Elem())}}
	case *kmsg.AlterShareGroupOffsetsRequest:
		return changedShareOffsets(req.GroupID, resp)
	case *kmsg.DeleteShareGroupOffsetsRequest:
		return changedShareOffsets(req.GroupID, resp)
	case *kmsg.WriteTxnMarkersRequest:
		return endedTransactions(req, resp.(*kmsg.WriteTxnMarkersResponse))
	}
	return listedChanges(reflect.ValueOf(resp).Elem())
}

// listedChanges goes by the lists of topics and groups, which have the same names in all answers.
// What names neither is a change of the cluster.
func listedChanges(resp reflect.Value) []change {
	var all []change
	for list, on := range map[string]kmsg.ACLResourceType{"Topics": onTopic, "Groups": onGroup} {
		items := resp.FieldByName(list)
		if !items.IsValid() {
			continue
		}

		// The field with an item's name is called like the list without its s: Topic, Group.
		for i := range items.Len() {
			name, _ := textOf(items.Index(i), list[:len(list)-1])
			all = append(all, change{on: on.String(), name: name, code: firstError(items.Index(i))})
		}
	}

	if len(all) == 0 {
		all = append(all, change{on: onCluster.String(), name: theCluster.Name, code: firstError(resp)})
	}
	return all
}

// changedShareOffsets has one change for each topic, so that a refused one hides no other.
func changedShareOffsets(group string, resp kmsg.Response) []change {
	all := listedChanges(reflect.ValueOf(resp).Elem())
	for i, c := range all {
		all[i] = change{onGroup.String(), group, "share group offsets", c.code}
		if c.on == onTopic.String() {
			all[i].detail += " of topic " + c.name
		}
	}
	return all
}

// firstError returns the error code of a part of an answer, or else the first one in its lists; 0:
// there is none.
func firstError(part reflect.Value) int16 {
	if part.Kind() != reflect.Struct {
		return 0
	}
	if own := part.FieldByName("ErrorCode"); own.IsValid() && own.Int() != 0 {
		return int16(own.Int())
	}

	// Each API has its errors at another depth of its answer.
	for i := range part.NumField() {
		list := part.Field(i)
		if list.Kind() != reflect.Slice {
			continue
		}

		for j := range list.Len() {
			if code := firstError(list.Index(j)); code != 0 {
				return code
			}
		}
	}
	return 0
}

func createdACLs(req *kmsg.CreateACLsRequest, resp *kmsg.CreateACLsResponse) []change {
	var all []change
	for i, result := range resp.Results {
		c := req.Creations[i]
		acl := metadata.ACL{Resource: c.ResourceType, Pattern: c.ResourcePatternType, Name: c.ResourceName,
			Principal: c.Principal, Host: c.Host, Operation: c.Operation,
			Allow: c.PermissionType == kmsg.ACLPermissionTypeAllow}
		all = append(all, change{acl.Resource.String(), acl.Name, security.Describe(acl), result.ErrorCode})
	}
	return all
}

func deletedACLs(resp *kmsg.DeleteACLsResponse) []change {
	var all []change
	for _, result := range resp.Results {
		if result.ErrorCode != 0 {
			all = append(all, change{on: onCluster.String(), name: theCluster.Name, code: result.ErrorCode})
		}

		for _, m := range result.MatchingACLs {
			acl := metadata.ACL{Resource: m.ResourceType, Pattern: m.ResourcePatternType, Name: m.ResourceName,
				Principal: m.Principal, Host: m.Host, Operation: m.Operation,
				Allow: m.PermissionType == kmsg.ACLPermissionTypeAllow}
			all = append(all, change{acl.Resource.String(), acl.Name, security.Describe(acl), m.ErrorCode})
		}
	}
	return all
}

// endedTransactions names each partition that was to get a marker, and whose transaction it ends.
func endedTransactions(req *kmsg.WriteTxnMarkersRequest, resp *kmsg.WriteTxnMarkersResponse) []change {
	var all []change
	for i, marker := range resp.Markers {
		end := "abort"
		if req.Markers[i].Committed {
			end = "commit"
		}

		for _, topic := range marker.Topics {
			for _, p := range topic.Partitions {
				detail := fmt.Sprintf("%s of the transaction of producer %d in partition %d", end, marker.ProducerID,
					p.Partition)
				all = append(all, change{onTopic.String(), topic.Topic, detail, p.ErrorCode})
			}
		}
	}
	return all
}

// alteredQuotas names whom quotas are for, such as user=alice. An entity without a name is the
// default of its type.
func alteredQuotas(resp *kmsg.AlterClientQuotasResponse) []change {
	var all []change
	for _, entry := range resp.Entries {
		var entity []string
		for _, part := range entry.Entity {
			name := "<default>"
			if part.Name != nil {
				name = *part.Name
			}
			entity = append(entity, part.Type+"="+name)
		}

		all = append(all, change{onCluster.String(), theCluster.Name, "quotas of " + strings.Join(entity, ", "),
			entry.ErrorCode})
	}
	return all
}

// alteredConfigs names the settings that were changed. Their values may be secret.
func alteredConfigs(req kmsg.Request, resp kmsg.Response) []change {
	// Both APIs that alter configurations have the same names of fields, in types of their own.
	asked := reflect.ValueOf(req).Elem().FieldByName("Resources")
	outcomes := reflect.ValueOf(resp).Elem().FieldByName("Resources")

	var all []change
	for i := range min(asked.Len(), outcomes.Len()) {
		resource := asked.Index(i)
		configs := resource.FieldByName("Configs")
		var settings []string
		for j := range configs.Len() {
			settings = append(settings, configs.Index(j).FieldByName("Name").String())
		}

		kind := resource.FieldByName("ResourceType").Interface().(kmsg.ConfigResourceType)
		name, _ := textOf(resource, "ResourceName")
		all = append(all, change{kind.String(), name, strings.Join(settings, ", "), firstError(outcomes.Index(i))})
	}
	return all
}

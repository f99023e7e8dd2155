package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

const (
	benchACLs = 10_000

	// benchQuota is more than any client uses: the broker counts, and holds up nobody.
	benchQuota = 1e12
)

// manyACLs returns benchACLs rules, each of which allows another user everything on the topics with
// a prefix. Every hundredth is about the topics of the measures, and the last of those is for
// benchUser.
func manyACLs() []metadata.ACL {
	acls := make([]metadata.ACL, benchACLs)
	for i := range acls {
		acls[i] = metadata.ACL{Resource: kmsg.ACLResourceTypeTopic, Pattern: kmsg.ACLResourcePatternTypePrefixed,
			Name: fmt.Sprint("topic-", i), Principal: fmt.Sprint("User:", i), Host: "*",
			Operation: kmsg.ACLOperationAll, Allow: true}
		if i%100 == 99 {
			acls[i].Name = "bench"
		}
	}
	acls[benchACLs-1].Principal = "User:" + benchUser
	return acls
}

// guard makes ACLs, quotas for benchUser, and at last that user.
func guard(addr string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		return err
	}
	defer cl.Close()

	ctx := context.Background()
	if err := createACLs(ctx, cl); err != nil {
		return fmt.Errorf("ACLs: %w", err)
	}
	if err := createQuotas(ctx, kadm.NewClient(cl)); err != nil {
		return fmt.Errorf("quotas: %w", err)
	}
	done, err := kadm.NewClient(cl).AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: benchUser,
		Mechanism: kadm.ScramSha512, Iterations: 4096, Password: benchPassword}})
	return errors.Join(err, done.Error())
}

func createACLs(ctx context.Context, cl *kgo.Client) error {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, acl := range manyACLs() {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{ResourceType: acl.Resource,
			ResourcePatternType: acl.Pattern, ResourceName: acl.Name, Principal: acl.Principal, Host: acl.Host,
			Operation: acl.Operation, PermissionType: kmsg.ACLPermissionTypeAllow})
	}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}

	// A broker with fewer rules than the measure says would look too fast.
	for _, result := range resp.Results {
		if err := kerr.ErrorForCode(result.ErrorCode); err != nil {
			return err
		}
	}
	return nil
}

func createQuotas(ctx context.Context, adm *kadm.Client) error {
	results, err := adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: text(benchUser)}},
		Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: benchQuota},
			{Key: "consumer_byte_rate", Value: benchQuota}, {Key: "request_percentage", Value: benchQuota}},
	}})
	for _, result := range results {
		err = errors.Join(err, result.Err)
	}
	return err
}

//go:build e2e

package security

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testcluster"
)

// checkChangedACL lets alice see a topic, and takes that back. Each time all brokers decide anew
// within a second, also for her connections that are open already.
func (f *fortress) checkChangedACL(ctx context.Context) {
	f.t.Helper()
	admin := kadm.NewClient(f.client("admin", adminPassword))
	alice := f.client("alice", alicePassword)
	acl := kadm.NewACLs().Allow("User:alice").AllowHosts("*").Topics("salaries").
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe)
	f.checkInForce(ctx, alice, kerr.TopicAuthorizationFailed.Code)

	if made, err := admin.CreateACLs(ctx, acl); err != nil || made[0].Err != nil {
		f.t.Fatalf("creating an ACL: %+v, %v", made, err)
	}
	f.checkInForce(ctx, alice, 0)

	if gone, err := admin.DeleteACLs(ctx, acl); err != nil || len(gone[0].Deleted) != 1 {
		f.t.Fatalf("deleting an ACL: %+v, %v", gone, err)
	}
	f.checkInForce(ctx, alice, kerr.TopicAuthorizationFailed.Code)
}

// checkInForce wants all brokers to answer a question for the topic salaries with an error code,
// from a second after the call on. It counts when a question leaves: how long a busy machine takes
// for the answer says nothing about ACLs.
func (f *fortress) checkInForce(ctx context.Context, client *kgo.Client, want int16) {
	f.t.Helper()
	changed := time.Now()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new("salaries")}}

	for id := 1; id <= 3; id++ {
		testcluster.Eventually(f.t, patience, func() error {
			after := time.Since(changed)
			answer, err := req.RequestWith(ctx, client.Broker(id))
			if err != nil {
				return err
			}

			code := answer.Topics[0].ErrorCode
			if code == want {
				return nil
			}
			err = fmt.Errorf("%v after the change broker %d answers %d, not %d", after, id, code, want)
			if after > time.Second {
				f.t.Fatal(err)
			}
			return err
		})
	}
}

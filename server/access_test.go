package server

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"varve/metadata"
	"varve/quota"
	"varve/security"
)

// TestUsers: a user gets a password by Kafka's API, logs in with it, and loses it again. What is
// wrong with one user does not keep the others from theirs.
func TestUsers(t *testing.T) {
	t.Parallel()
	c := startCluster(t, nil)
	p := dial(t, c.addr)
	const mechanism = 2 // SCRAM-SHA-512
	alter := func(user string, iterations int32) kmsg.AlterUserSCRAMCredentialsRequestUpsertion {
		// What kafka-configs sends for the password "secret" and a salt of "salt".
		u := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
		u.Name = user
		u.Mechanism = mechanism
		u.Iterations = iterations
		u.Salt = []byte("salt")
		u.SaltedPassword = security.SaltPassword(metadata.SCRAMSHA512, "secret", u.Salt, iterations)
		return u
	}
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	req.Upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{alter("alice", 4096), alter("bob", 100),
		alter("carol", 4096), alter("carol", 8192)}
	req.Deletions = []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "dave", Mechanism: mechanism}}
	want := []error{nil, kerr.UnacceptableCredential, kerr.DuplicateResource, kerr.ResourceNotFound}
	for i, r := range ask[*kmsg.AlterUserSCRAMCredentialsResponse](p, req, 0).Results {
		checkCode(t, r.User, r.ErrorCode, want[i], r.ErrorMessage)
	}

	all := ask[*kmsg.DescribeUserSCRAMCredentialsResponse](p, kmsg.NewPtrDescribeUserSCRAMCredentialsRequest(),
		0).Results
	if len(all) != 1 || all[0].User != "alice" || all[0].CredentialInfos[0].Iterations != 4096 {
		t.Errorf("the users are %+v", all)
	}
	access := func() *metadata.Access { return c.image.Load().Access }
	s, _ := startServer(t, Config{Image: c.image.Load})
	addr := serveOn(t, s, Listener{Name: "SAFE", Security: "SASL_PLAINTEXT",
		SASL: &security.SASL{Enabled: []string{security.Plain}, Access: access}})
	login := kgo.SASL(plain.Auth{User: "alice", Pass: "secret"}.AsMechanism())
	if err := describe(t, addr, login); err != nil {
		t.Errorf("alice cannot log in: %v", err)
	}

	// Quotas are for who has logged in.
	alterQuotas(p, quotaOf([]string{"user", "alice"}, setQuota(quota.RequestTime, 1e-6)))
	if err := describe(t, addr, login); err != nil || !s.metrics.throttled.mu.named.Has(quota.Share{
		Name: quota.RequestTime, User: "alice"}) {
		t.Errorf("alice is not throttled: %v", err)
	}

	gone := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	gone.Deletions = []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "alice", Mechanism: mechanism}}
	ask[*kmsg.AlterUserSCRAMCredentialsResponse](p, gone, 0)
	if err := describe(t, addr, login); err == nil {
		t.Error("alice logs in although she is deleted")
	}
}

// TestACLs are made, found by filters, in force at once, and removed.
func TestACLs(t *testing.T) {
	t.Parallel()
	c := startCluster(t, nil)
	rules := &security.Authorizer{Access: func() *metadata.Access { return c.image.Load().Access },
		SuperUsers: []Principal{anonymous}}
	_, addr := startServer(t, Config{Image: c.image.Load, Refresh: c.refresh, Access: c.store, Authorizer: rules})
	p := dial(t, addr)

	add := kmsg.NewPtrCreateACLsRequest()
	for _, a := range []struct {
		name, principal string
		pattern         kmsg.ACLResourcePatternType
	}{{"orders.", "User:alice", kmsg.ACLResourcePatternTypePrefixed}, {"orders.eu", "User:bob",
		kmsg.ACLResourcePatternTypeLiteral}, {"", "User:bob", kmsg.ACLResourcePatternTypeLiteral}, {"x", "nobody",
		kmsg.ACLResourcePatternTypeLiteral}} {
		one := kmsg.NewCreateACLsRequestCreation()
		one.ResourceType = onTopic
		one.ResourcePatternType = a.pattern
		one.ResourceName = a.name
		one.Principal = a.principal
		one.Host = "*"
		one.Operation = toRead
		one.PermissionType = kmsg.ACLPermissionTypeAllow
		add.Creations = append(add.Creations, one)
	}

	// An ACL that no tool can name could not be listed or deleted.
	unknownOperation := add.Creations[0]
	unknownOperation.Operation = lastOperation + 1
	unknownResource := add.Creations[0]
	unknownResource.ResourceType = onUser + 1
	add.Creations = append(add.Creations, unknownOperation, unknownResource)

	invalid := kerr.InvalidRequest
	for i, r := range ask[*kmsg.CreateACLsResponse](p, add, 3).Results {
		checkCode(t, "creation", r.ErrorCode, []error{nil, nil, invalid, invalid, invalid, invalid}[i], r.ErrorMessage)
	}
	if !rules.Allows("User:alice", "10.0.0.1", toRead, aTopic("orders.us")) {
		t.Error("the ACL is not in force")
	}

	find := kmsg.NewPtrDescribeACLsRequest()
	find.ResourceType = onTopic
	find.ResourcePatternType = kmsg.ACLResourcePatternTypeMatch
	find.ResourceName = new("orders.eu")
	find.Operation = kmsg.ACLOperationAny
	find.PermissionType = kmsg.ACLPermissionTypeAny
	var names []string
	for _, r := range ask[*kmsg.DescribeACLsResponse](p, find, 3).Resources {
		names = append(names, r.ResourceName)
	}
	slices.Sort(names)
	if !slices.Equal(names, []string{"orders.", "orders.eu"}) {
		t.Errorf("about orders.eu are the ACLs of %v", names)
	}

	remove := kmsg.NewPtrDeleteACLsRequest()
	filter := kmsg.NewDeleteACLsRequestFilter()
	filter.ResourceType = kmsg.ACLResourceTypeAny
	filter.ResourcePatternType = kmsg.ACLResourcePatternTypeAny
	filter.Principal = new("User:alice")
	filter.Operation = kmsg.ACLOperationAny
	filter.PermissionType = kmsg.ACLPermissionTypeAny
	remove.Filters = append(remove.Filters, filter)
	if gone := ask[*kmsg.DeleteACLsResponse](p, remove, 3).Results[0].MatchingACLs; len(gone) != 1 ||
		gone[0].ResourceName != "orders." || len(c.image.Load().Access.ACLs) != 1 {
		t.Errorf("removed are %+v, left %+v", gone, c.image.Load().Access.ACLs)
	}
}

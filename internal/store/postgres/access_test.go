package postgres_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestAccess: ACLs and credentials come back as they were, whatever bytes they have, and an image
// that nothing of this has changed for shares it with the one before.
func TestAccess(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openURL(t, url)
	first := load(t, s, nil)
	if len(first.Access.ACLs) != 0 || len(first.Access.Users) != 0 {
		t.Fatalf("a new cluster has %+v", first.Access)
	}

	acls := []metadata.ACL{
		{Resource: kmsg.ACLResourceTypeTopic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Name: "orders\x00\xff",
			Principal: "User:alice", Host: "*", Operation: kmsg.ACLOperationRead, Allow: true},
		{Resource: kmsg.ACLResourceTypeTopic, Pattern: kmsg.ACLResourcePatternTypePrefixed, Name: "orders\x00\xff",
			Principal: "User:alice", Host: "*", Operation: kmsg.ACLOperationRead, Allow: false},
	}
	if err := s.CreateACLs(t.Context(), append(acls, acls[0])); err != nil {
		t.Fatal(err)
	}
	credential := metadata.SCRAMCredential{Salt: []byte("salt"), Iterations: 4096, StoredKey: []byte{1},
		ServerKey: []byte{2}}
	err := s.AlterUsers(t.Context(), []metadata.UserChange{{User: "alice", Mechanism: metadata.SCRAMSHA512,
		Credential: &credential}, {User: "bob", Mechanism: metadata.SCRAMSHA256, Credential: &credential}})
	if err != nil {
		t.Fatal(err)
	}
	second := load(t, s, first)
	if got := second.Access.Users["alice"][metadata.SCRAMSHA512]; !reflect.DeepEqual(got, credential) {
		t.Errorf("alice has %+v", got)
	}
	if len(second.Access.ACLs) != 2 || second.Access.ACLs[0] != acls[0] && second.Access.ACLs[1] != acls[0] {
		t.Errorf("ACLs %+v, want %+v", second.Access.ACLs, acls)
	}

	topic(t, s, "flights")
	if third := load(t, s, second); third.Access != second.Access {
		t.Error("who may do what was read again for a new topic")
	}
	if err := s.DeleteACLs(t.Context(), acls[:1]); err != nil {
		t.Fatal(err)
	}
	if err := s.AlterUsers(t.Context(), []metadata.UserChange{{User: "bob",
		Mechanism: metadata.SCRAMSHA256}}); err != nil {
		t.Fatal(err)
	}
	last := load(t, s, second).Access
	if len(last.ACLs) != 1 || last.ACLs[0] != acls[1] || len(last.Users) != 1 {
		t.Errorf("left are %+v", last)
	}
}

// TestDelegationTokens come back as they were, live on when they are renewed, and go. A renewal
// that comes too late brings none back.
func TestDelegationTokens(t *testing.T) {
	t.Parallel()
	s := openURL(t, testpg.URL(t))
	now := time.Now().Truncate(time.Millisecond)
	token := metadata.DelegationToken{ID: "one", Owner: "User:a\x00\xff", Requester: "User:b",
		Renewers: []string{"User:c", "User:\xff"}, Issued: now, Expires: now.Add(time.Hour),
		Ends: now.Add(2 * time.Hour)}
	other := metadata.DelegationToken{ID: "other", Issued: now, Expires: now, Ends: now}
	for _, made := range []metadata.DelegationToken{token, other, other} {
		if err := s.CreateToken(t.Context(), made); err != nil {
			t.Fatal(err)
		}
	}
	token.Expires = token.Ends
	if err := s.RenewToken(t.Context(), "one", token.Expires); err != nil {
		t.Fatal(err)
	}
	if err := s.DeleteTokens(t.Context(), []string{"other", "unknown"}); err != nil {
		t.Fatal(err)
	}
	if err := s.RenewToken(t.Context(), "other", now.Add(time.Hour)); err != nil {
		t.Fatal(err)
	}

	// The controller's image may still show the old end of a token that was renewed. The sweep
	// leaves that token alone.
	expired := metadata.DelegationToken{ID: "expired", Issued: now, Expires: now, Ends: now}
	if err := s.CreateToken(t.Context(), expired); err != nil {
		t.Fatal(err)
	}
	if err := s.DeleteExpiredTokens(t.Context(), now.Add(time.Hour+time.Minute)); err != nil {
		t.Fatal(err)
	}

	all := snapshot(t, s).Access.Tokens
	got := all["one"]
	sameTimes := got.Issued.Equal(token.Issued) && got.Expires.Equal(token.Expires) && got.Ends.Equal(token.Ends)
	got.Issued = token.Issued
	got.Expires = token.Expires
	got.Ends = token.Ends
	if len(all) != 1 || !sameTimes || !reflect.DeepEqual(got, token) {
		t.Errorf("the tokens are %+v, want %+v", all, token)
	}
}

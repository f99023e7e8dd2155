package security

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// TestANewUserLeavesTheRules: each load from Postgres brings a new list, also of the same ACLs.
func TestANewUserLeavesTheRules(t *testing.T) {
	before := thousands(100).Access()
	after := &metadata.Access{ACLs: slices.Clone(before.ACLs),
		Users: map[string]map[metadata.SCRAMMechanism]metadata.SCRAMCredential{"alice": {}}}

	var cache ruleCache
	topic := Resource{onTopic, "t"}
	if cache.of(before, "User:alice", topic) != cache.of(after, "User:alice", topic) {
		t.Error("the same ACLs are arranged again")
	}
}

// TestNobodyWaitsForNewRules: while one request arranges new ACLs, however long that takes, the
// others are decided, and by the new ACLs.
func TestNobodyWaitsForNewRules(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	names := []string{"*", "a", "ab", "abc", "b"}
	users := []Principal{"User:alice", "User:bob", Everybody}
	types := []kmsg.ACLResourceType{onTopic, kmsg.ACLResourceTypeGroup}

	access := &metadata.Access{}
	busy := &Authorizer{Access: func() *metadata.Access { return access }, OpenWithoutACL: true}
	busy.Allows("User:alice", "::1", read, Resource{onTopic, "a"})
	busy.rules.renewing.Store(true)

	for range 300 {
		access = &metadata.Access{}
		for range random.IntN(8) {
			access.ACLs = append(access.ACLs, metadata.ACL{Resource: types[random.IntN(2)],
				Pattern: literal + kmsg.ACLResourcePatternType(random.IntN(2)), Name: names[random.IntN(len(names))],
				Principal: string(users[random.IntN(3)]), Host: "*", Operation: read, Allow: random.IntN(3) > 0})
		}

		calm := &Authorizer{Access: busy.Access, OpenWithoutACL: true}
		for _, name := range names {
			topic := Resource{onTopic, name}
			got := busy.Decide("User:alice", "::1", read, topic).String()
			if want := calm.Decide("User:alice", "::1", read, topic).String(); got != want {
				t.Fatalf("on %s by %+v:\n%s, want\n%s", name, access.ACLs, got, want)
			}
		}
	}
}

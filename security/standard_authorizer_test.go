package security

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// standardAuthorizer decides by the words of Kafka's StandardAuthorizer, one ACL after the other.
type standardAuthorizer struct {
	acls           []metadata.ACL
	superUsers     []Principal
	openWithoutACL bool
}

// mayDo is StandardAuthorizerData.authorize, with its checkSection and findResult.
func (k *standardAuthorizer) mayDo(who Principal, host string, operation kmsg.ACLOperation, on Resource) bool {
	if slices.Contains(k.superUsers, who) {
		return true
	}
	found := false
	allowed := false
	for _, acl := range k.acls {
		if acl.Resource != on.Type {
			continue
		}
		if acl.Pattern == prefixed && !strings.HasPrefix(on.Name, acl.Name) ||
			acl.Pattern == literal && acl.Name != on.Name && acl.Name != "*" {
			continue
		}
		found = true
		if !isFor(acl, who, host) || !covers(acl, operation) {
			continue
		}
		if !acl.Allow {
			return false
		}
		allowed = true
	}
	return allowed || !found && k.openWithoutACL
}

func isFor(acl metadata.ACL, who Principal, host string) bool {
	return (acl.Principal == string(who) || acl.Principal == "User:*") && (acl.Host == "*" || acl.Host == host)
}

// covers has the operations that others imply, for ACLs that allow alone.
func covers(acl metadata.ACL, operation kmsg.ACLOperation) bool {
	if acl.Operation == kmsg.ACLOperationAll || acl.Operation == operation {
		return true
	}
	var implying []kmsg.ACLOperation
	switch operation {
	case describe:
		implying = []kmsg.ACLOperation{read, kmsg.ACLOperationWrite, kmsg.ACLOperationDelete, kmsg.ACLOperationAlter}
	case kmsg.ACLOperationDescribeConfigs:
		implying = []kmsg.ACLOperation{kmsg.ACLOperationAlterConfigs}
	}
	return acl.Allow && slices.Contains(implying, acl.Operation)
}

// mayDoSomewhere is Authorizer.authorizeByResourceType.
func (k *standardAuthorizer) mayDoSomewhere(who Principal, host string, operation kmsg.ACLOperation,
	on kmsg.ACLResourceType) bool {
	if k.mayDo(who, host, operation, Resource{on, "hardcode"}) {
		return true
	}
	var allows, denies []metadata.ACL
	for _, acl := range k.acls {
		if acl.Resource != on || !isFor(acl, who, host) ||
			acl.Operation != operation && acl.Operation != kmsg.ACLOperationAll {
			continue
		}
		if acl.Allow {
			allows = append(allows, acl)
			continue
		}
		if acl.Pattern == literal && acl.Name == "*" {
			return false
		}
		denies = append(denies, acl)
	}

	return slices.ContainsFunc(allows, func(a metadata.ACL) bool {
		if a.Pattern == literal && a.Name == "*" {
			return true
		}
		return !slices.ContainsFunc(denies, func(d metadata.ACL) bool {
			return d.Pattern == prefixed && strings.HasPrefix(a.Name, d.Name) ||
				d.Pattern == literal && a.Pattern == literal && d.Name == a.Name
		})
	})
}

// TestDecisionsAreKafkas compares with Kafka's rules for thousands of made-up ACLs and requests.
func TestDecisionsAreKafkas(t *testing.T) {
	const rounds = 30_000
	random := rand.New(rand.NewPCG(7, 7))
	types := []kmsg.ACLResourceType{onTopic, kmsg.ACLResourceTypeGroup}
	names := []string{"a", "ab", "abc", "b", "*", "hardcode"}
	hosts := []string{"10.0.0.1", "10.0.0.2", "*"}
	principals := []Principal{"User:alice", "User:eve", "User:*", "Role:alice", "User:root"}
	allowed := 0
	somewhere := 0

	for range rounds {
		kafka := standardAuthorizer{superUsers: []Principal{"User:root"}, openWithoutACL: random.IntN(2) == 0}
		for range random.IntN(7) {
			kafka.acls = append(kafka.acls, metadata.ACL{Resource: oneOf(random, types),
				Pattern: oneOf(random, []kmsg.ACLResourcePatternType{literal, prefixed}), Name: oneOf(random, names),
				Principal: string(oneOf(random, principals)), Host: oneOf(random, hosts),
				Operation: kmsg.ACLOperationAll + kmsg.ACLOperation(random.IntN(11)), Allow: random.IntN(3) > 0})
		}
		a := authorizer(kafka.acls...)
		a.SuperUsers = kafka.superUsers
		a.OpenWithoutACL = kafka.openWithoutACL

		who := oneOf(random, principals)
		host := oneOf(random, hosts[:2])
		operation := read + kmsg.ACLOperation(random.IntN(10))
		on := Resource{oneOf(random, types), oneOf(random, names)}
		want := kafka.mayDo(who, host, operation, on)
		if d := a.Decide(who, host, operation, on); d.Allowed != want {
			t.Fatalf("%s %s from %s on %v: %v, want %v, with %+v", who, operation, host, on, d, want, kafka)
		}
		wantSome := kafka.mayDoSomewhere(who, host, operation, on.Type)
		if a.AllowsSome(who, host, operation, on.Type) != wantSome {
			t.Fatalf("%s %s from %s on some %s: want %v, with %+v", who, operation, host, on.Type, wantSome, kafka)
		}
		allowed += number(want)
		somewhere += number(wantSome)
	}
	for _, n := range []int{allowed, somewhere} {
		if n < rounds/10 || n > rounds*9/10 {
			t.Errorf("%d of %d requests are allowed: that compares little", n, rounds)
		}
	}
}

func oneOf[T any](random *rand.Rand, some []T) T { return some[random.IntN(len(some))] }

func number(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

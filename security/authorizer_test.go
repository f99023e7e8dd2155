package security

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

const (
	onTopic  = kmsg.ACLResourceTypeTopic
	literal  = kmsg.ACLResourcePatternTypeLiteral
	prefixed = kmsg.ACLResourcePatternTypePrefixed
	read     = kmsg.ACLOperationRead
	describe = kmsg.ACLOperationDescribe
)

func authorizer(acls ...metadata.ACL) *Authorizer {
	access := &metadata.Access{ACLs: acls}
	return &Authorizer{Access: func() *metadata.Access { return access }}
}

// TestReasons: whoever asks why gets the rule that decided.
func TestReasons(t *testing.T) {
	a := authorizer(
		metadata.ACL{Resource: onTopic, Pattern: prefixed, Name: "pay", Principal: "User:alice", Host: "10.0.0.0/8",
			Operation: read, Allow: true},
		metadata.ACL{Resource: onTopic, Pattern: literal, Name: "payroll", Principal: "User:*", Host: "*",
			Operation: read})
	a.SuperUsers = []Principal{"User:root"}
	for _, c := range []struct {
		who        Principal
		host, name string
		want       string
	}{
		{"User:alice", "10.1.2.3", "payments",
			`allowed by the ACL that allows User:alice READ on prefixed topic "pay"`},
		{"User:alice", "192.168.0.1", "payments", "denied: ACLs are about this resource, and none"},
		{"User:alice", "10.1.2.3", "payroll", `denied by the ACL that denies User:* READ on literal topic "payroll"`},
		{"User:root", "1.1.1.1", "payroll", "allowed: a super user"},
		{"User:alice", "10.1.2.3", "other", "denied: no ACL is about this resource"},
	} {
		if got := a.Decide(c.who, c.host, read, Resource{onTopic, c.name}).String(); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s on %s: %s\nwant %s", c.who, c.name, got, c.want)
		}
	}
}

// TestHostsOfIPv6: an ACL that keeps an address out does so however the address is written. Java
// writes all zeros, and a client on the same link comes with the name of a network interface.
func TestHostsOfIPv6(t *testing.T) {
	for _, c := range []struct {
		host, client string
		same         bool
	}{
		{"2001:db8:0:0:0:0:0:7", "2001:db8::7", true},
		{"2001:DB8::7", "2001:db8::7", true},
		{"2001:db8::7", "2001:db8::8", false},
		{"::ffff:10.0.0.1", "10.0.0.1", true},
		{"fe80:0:0:0:0:0:0:7%eth0", "fe80::7%eth0", true},
		{"fe80::/10", "fe80::7%eth0", true},
		{"fe80::/10", "2001:db8::7%eth0", false},
	} {
		a := authorizer(metadata.ACL{Resource: onTopic, Pattern: literal, Name: "t", Principal: "User:eve",
			Host: c.host, Operation: read})
		a.OpenWithoutACL = true
		denied := a.Decide("User:eve", c.client, read, Resource{onTopic, "t"}).Because != nil
		if denied != c.same {
			t.Errorf("the ACL for %s concerns %s: %v, want %v", c.host, c.client, denied, c.same)
		}
	}
}

// TestNewACLsCount at the next question.
func TestNewACLsCount(t *testing.T) {
	access := &metadata.Access{}
	a := &Authorizer{Access: func() *metadata.Access { return access }}
	if a.Allows("User:alice", "::1", read, Resource{onTopic, "t"}) {
		t.Error("allowed without an ACL")
	}
	access = &metadata.Access{ACLs: []metadata.ACL{{Resource: onTopic, Pattern: literal, Name: "t",
		Principal: "User:alice", Host: "*", Operation: read, Allow: true}}}
	if !a.Allows("User:alice", "::1", read, Resource{onTopic, "t"}) {
		t.Error("denied with the new ACL")
	}
}

// thousands returns an authorizer with ACLs of many users, literal and prefixed.
func thousands(n int) *Authorizer {
	var acls []metadata.ACL
	for i := range n {
		acls = append(acls, metadata.ACL{Resource: onTopic, Pattern: literal + kmsg.ACLResourcePatternType(i%2),
			Name: fmt.Sprintf("team-%d.%0*d", i%100, i%20, i), Principal: fmt.Sprint("User:u", i%500), Host: "*",
			Operation: read, Allow: true})
	}
	return authorizer(acls...)
}

// TestNoAllocation: it is asked for each topic of each produce and fetch.
func TestNoAllocation(t *testing.T) {
	a := thousands(10_000)
	if n := testing.AllocsPerRun(100, func() {
		a.Allows("User:u7", "10.0.0.1", read,
			Resource{onTopic, "team-7.0007-orders"})
		if !a.Allows("User:u7", "10.0.0.1", read, Resource{onTopic, "team-7.0000007-orders"}) {
			t.Error("the ACL for this prefix is not found")
		}
	}); n > 0 {
		t.Errorf("%v allocations for a decision", n)
	}
}

func BenchmarkDecision(b *testing.B) {
	a := thousands(10_000)
	for b.Loop() {
		a.Allows("User:u7", "10.0.0.1", read, Resource{onTopic, "team-7.0000000007-orders"})
	}
}

// TestNoACLOpensAHiddenTopic: who may read all topics but one must not read that one under the name
// that it has during an erasure.
func TestNoACLOpensAHiddenTopic(t *testing.T) {
	a := authorizer(metadata.ACL{Resource: onTopic, Pattern: literal, Name: "*", Principal: "User:*", Host: "*",
		Operation: kmsg.ACLOperationAll, Allow: true})
	hidden := Resource{onTopic, metadata.HiddenName(metadata.TopicID{1})}
	for _, operation := range []kmsg.ACLOperation{read, kmsg.ACLOperationDelete, describe} {
		if d := a.Decide("User:alice", "10.1.2.3", operation, hidden); d.Allowed != (operation == describe) {
			t.Errorf("%s: %s", operation, d)
		}
	}
}

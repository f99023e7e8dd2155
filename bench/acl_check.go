package main

import (
	"fmt"
	"runtime"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
	"varve/security"
)

const aboutACLCheck = "one decision of this tree's authorizer with the 10,000 ACLs of guarded: about a topic that " +
	"100 of them name, and about the topic of each ACL in turn"

// aclCheck measures the authorizer alone, as a produce request asks it.
func aclCheck() (figures, error) {
	access := &metadata.Access{ACLs: manyACLs()}
	authorizer := &security.Authorizer{Access: func() *metadata.Access { return access }}

	// The same question finds its rules in the processor's cache. Questions about all topics in
	// turn may not.
	f := figures{}
	for name, asked := range map[string][]metadata.ACL{"one topic": access.ACLs[benchACLs-1:], "each": access.ACLs} {
		// The first decision arranges the rules. The broker does that once for each change of ACLs.
		if err := decide(authorizer, asked, len(asked)); err != nil {
			return nil, err
		}

		const decisions = 1_000_000
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		began := time.Now()
		if err := decide(authorizer, asked, decisions); err != nil {
			return nil, err
		}
		took := time.Since(began)
		runtime.ReadMemStats(&after)

		f[name+": ns"] = float64(took.Nanoseconds()) / decisions
		f[name+": allocations"] = float64(after.Mallocs-before.Mallocs) / decisions
	}
	return f, nil
}

// decide asks count times whether the user of an ACL may write to its topic, for each ACL in turn.
func decide(authorizer *security.Authorizer, acls []metadata.ACL, count int) error {
	for i := range count {
		acl := &acls[i%len(acls)]
		topic := security.Resource{Type: acl.Resource, Name: acl.Name}
		if !authorizer.Allows(security.Principal(acl.Principal), "127.0.0.1", kmsg.ACLOperationWrite, topic) {
			return fmt.Errorf("%s may not write to %s", acl.Principal, acl.Name)
		}
	}
	return nil
}

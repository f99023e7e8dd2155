package registry_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/registry"
	"varve/metadata"
	"varve/security"
)

func TestReadableByUsersOf(t *testing.T) {
	t.Parallel()
	for rules, want := range map[string]bool{
		"+ a * read fork, + a * write orders, + b * read other, + c * describe fork": true,
		"+ a * read fork, + * * read orders":                                         true,
		"+ a 10.0.0.0/8 read *":                                                      true,
		"+ a * read *, + b * read fork":                                              false,
		"+ a * read *, + b * write fork":                                             false,
		"+ a * read *, + * * read fork":                                              false,
		"+ * * read *, - b * read orders":                                            false,
		"+ a * read *, - * 10.0.0.1 read orders":                                     false,
		"+ a 0:0:0:0:0:0:0:1 read fork":                                              false,
		"+ a 10.0.0.0/8 read fork, + a 10.0.0.0/16 read orders":                      false,
		"+ a 10.1.0.0/16 read *, - a 10.0.0.0/8 read orders":                         false,
		"+ a * read orders":                                                          false, // the fork is open to all
	} {
		var access metadata.Access
		for rule := range strings.SplitSeq("+ owner * all orders,"+rules, ",") {
			words := strings.Fields(rule)
			op, _ := kmsg.ParseACLOperation(words[3])
			access.ACLs = append(access.ACLs, metadata.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: words[4],
				Pattern: kmsg.ACLResourcePatternTypeLiteral, Allow: words[0] == "+", Principal: "User:" + words[1],
				Host: words[2], Operation: op})
		}
		acls := &security.Authorizer{Access: func() *metadata.Access { return &access }, OpenWithoutACL: true}
		if got := registry.ReadableByUsersOf(acls, "fork")("orders-value"); got != want {
			t.Errorf("%s: got %t", rules, got)
		}
	}
}

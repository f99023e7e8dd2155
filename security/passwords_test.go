package security

import (
	"testing"

	"varve/metadata"
)

func TestCachedPasswordEndsWithItsCredential(t *testing.T) {
	t.Parallel()
	alice := map[metadata.SCRAMMechanism]metadata.SCRAMCredential{}
	access := &metadata.Access{Users: map[string]map[metadata.SCRAMMechanism]metadata.SCRAMCredential{"alice": alice}}
	p := &Passwords{SASL: &SASL{Access: func() *metadata.Access { return access }}}
	old := "none"
	for _, password := range []string{"first", "second"} {
		var err error
		if alice[metadata.SCRAMSHA512], err = NewCredential(metadata.SCRAMSHA512, password, MinIterations); err != nil {
			t.Fatal(err)
		}
		if p.Check("alice", old) || !p.Check("alice", password) || !p.Cached("alice", password) {
			t.Errorf("want %s to be refused, and %s to be accepted and cached", old, password)
		}
		old = password
	}
	if access = (&metadata.Access{}); p.Check("alice", old) {
		t.Error("a deleted user logs in")
	}
}

package accessplan

import (
	"strings"
	"testing"

	"varve/internal/client/clusterfile"
	"varve/metadata"
)

// parseACLs reads entries of an apply file.
func parseACLs(t *testing.T, entries string) (acls []metadata.ACL) {
	t.Helper()
	file, mistakes := clusterfile.Parse("acls: [" + entries + "]")
	if len(mistakes) > 0 {
		t.Fatal(mistakes)
	}
	for _, a := range file.ACLs {
		acls = append(acls, a.ACL)
	}
	return acls
}

func TestWhatACLsRemove(t *testing.T) {
	t.Parallel()
	const (
		read     = "{principal: ann, allow: read, topic: pay}"
		write    = "{principal: bob, allow: write, topic: pay}"
		prefix   = "{principal: ann, allow: read, topic: pay, pattern: prefixed}"
		everyone = "{principal: '*', allow: all, topic: pay}"
		denial   = "{principal: me, deny: read, topic: pay}"
	)
	closed, open := new(false), new(true)
	for name, c := range map[string]struct {
		open                      *bool
		existing, create, deleted string
		removals                  int
		sideEffect                bool
		want                      string
	}{
		"a permission":            {closed, "", read, "", 0, false, "adds the ACL that allows User:ann READ"},
		"a denial":                {closed, "", denial, "", 1, false, "you may lose this permission yourself"},
		"a denial that exists":    {open, denial, denial, "", 0, false, "exists already"},
		"the first ACLs":          {open, "", read + "," + write, "", 1, true, `all access to topic "pay"`},
		"the first is a denial":   {open, "", denial, "", 2, true, `all access to topic "pay"`},
		"the second ACL":          {open, write, read, "", 0, false, "adds"},
		"below a prefix":          {open, prefix, write, "", 0, false, "adds"},
		"a prefix above a name":   {open, read, prefix, "", 1, true, `each topic with the prefix "pay"`},
		"everybody keeps access":  {open, "", everyone + "," + denial, "", 1, false, "denies"},
		"an unknown setting":      {nil, "", read, "", 1, false, "which you may not read"},
		"a deletion":              {closed, read, "", read, 1, false, "removes the ACL that allows"},
		"a deletion without loss": {closed, read + "," + prefix, "", read, 1, false, "another ACL still allows"},
		"the last ACL":            {open, read, "", read, 1, false, `opens topic "pay" to everybody`},
	} {
		now := ACLs{All: parseACLs(t, c.existing), Open: c.open, Caller: "User:me"}
		p := join(now.Change(parseACLs(t, c.create), parseACLs(t, c.deleted)))
		text := strings.Join(p.Lines(), "\n")
		if len(p.Removals) != c.removals || (p.Check(false) != nil) != c.sideEffect || !strings.Contains(text, c.want) {
			t.Errorf("%s: %+v", name, p)
		}
	}
}

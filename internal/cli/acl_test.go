package cli_test

import (
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/cli/dev"
	"varve/internal/client/kafkaops"
	"varve/internal/test/testpg"
)

// TestWhyIsWhatTheBrokerDoes: the answer follows the settings as a broker reads them.
func TestWhyIsWhatTheBrokerDoes(t *testing.T) {
	t.Parallel()
	database := testpg.URL(t)
	for _, c := range []struct {
		name string
		set  map[string]string // nil: no configuration is given
		want string
	}{
		{"the ACLs alone", nil, "denied: no ACL is about this resource"},
		{"no authorizer", map[string]string{}, "allowed: authorizer.class.name is not set"},
		{"an authorizer", map[string]string{"authorizer.class.name": kafkaops.StandardAuthorizer}, "denied: no ACL"},
		{"open without ACLs", map[string]string{"authorizer.class.name": kafkaops.StandardAuthorizer,
			"allow.everyone.if.no.acl.found": "TRUE"}, "allowed: no ACL"},
		{"a super user", map[string]string{"authorizer.class.name": kafkaops.StandardAuthorizer,
			"super.users": "User:admin; User:alice"}, "allowed: a super user"},
	} {
		t.Run(c.name, func(t *testing.T) {
			args := words("acl why --principal User:alice --operation write --resource topic:orders --url", database)
			if c.set != nil {
				path := filepath.Join(t.TempDir(), "varve.properties")
				check(t, dev.WriteProperties(path, c.set))
				args = append(args, "--config", path)
			}

			out, err := runVarve(t, args...)
			if !strings.HasPrefix(out, c.want) || (err == nil) != strings.HasPrefix(c.want, "allowed") {
				t.Errorf("%s%v; want %s", out, err, c.want)
			}
		})
	}
}

package cli_test

import (
	"path/filepath"
	"strings"
	"testing"

	securitycmd "varve/internal/cli/security"
)

// TestOperatorsDay: an operator with a profile does everyday work on a cluster that wants
// encryption, a login and rights. The stories share its broker.
func TestOperatorsDay(t *testing.T) {
	t.Parallel()
	a := startAdministrator(t)
	t.Run("login", a.logsIn)
	t.Run("users", a.managesUsers)
	t.Run("ACLs", a.managesACLs)
	t.Run("quotas", a.managesQuotas)
	t.Run("apply", a.appliesFiles)
	t.Run("plans", a.reviewsPlans)
	t.Run("schemas", a.managesSchemas)
	t.Run("seek", a.seeksGroups)
	t.Run("consume by key", a.consumesByKey)
	t.Run("health", a.looksAtHealth)
	t.Run("completion", a.completesNames)
	t.Run("formats", a.choosesFormats)
	t.Run("bundle", a.makesBundle)
}

func (a *administrator) managesUsers(t *testing.T) {
	asBob := func(password, mechanism string) []string {
		return words("topic list -X user=bob", "-X", "pass="+password, "-X", "sasl.mechanism="+mechanism)
	}
	mustSay(t, "created bob\n", words("security user create bob --password-file", writeText(t, "bob", "first\r\n"))...)
	mustSay(t, "NAME", asBob("first", "SCRAM-SHA-512")...)
	mustSay(t, "bob SCRAM-SHA-256,SCRAM-SHA-512\n", words("security user list --format wide")...)

	// A new password replaces the old one for every mechanism.
	setenv(t, securitycmd.NewPasswordEnv, "second one")
	mustSay(t, `"ok": true`, words("security user alter bob --format json")...)
	for _, mechanism := range []string{"SCRAM-SHA-256", "SCRAM-SHA-512"} {
		mustSay(t, "NAME", asBob("second one", mechanism)...)
		mustRefuse(t, "the login is refused", asBob("first", mechanism)...)
	}
	mustRefuse(t, "CLUSTER_AUTHORIZATION_FAILED", words("security user delete admin -X user=bob -X",
		"pass=second one")...)

	mustRefuse(t, `no user "bbo"`, words("security user delete bbo")...)
	mustRefuse(t, "give one of them", words("security user list --profile admin --config", a.Config)...)
	mustSay(t, "deleted bob\n", words("security user delete bob")...)
	mustRefuse(t, "the login is refused", asBob("second one", "SCRAM-SHA-512")...)
	mustSay(t, "admin\nalice\nbroker\n", words("security user list")...)
	mustSay(t, "admin\nalice\nbroker\n", words("security user list --config", a.Config)...)
}

func (a *administrator) managesACLs(t *testing.T) {
	asAlice := words("-X user=alice -X", "pass.file="+filepath.Join(a.Dir, "alice", "password"))
	mustRefuse(t, "TOPIC_AUTHORIZATION_FAILED", words("topic create shop.carts", asAlice...)...)
	mustSay(t, "User:alice * TOPIC shop. PREFIXED CREATE ALLOW OK\n", words("security acl create --allow-principal "+
		"alice --operation create,read --topic shop. --resource-pattern-type prefixed")...)
	mustSay(t, "OK", words("topic create shop.carts", asAlice...)...)
	mustSay(t, "User:CN=eve,O=x 10.0.0.1 TOPIC * LITERAL ALL DENY OK\n", words("security acl create --deny-principal "+
		"CN=eve,O=x --deny-host 10.0.0.1 --operation all --topic *")...)

	for filter, want := range map[string]int{"--topic shop.": 2, "--topic shop.carts": 0, "--deny-principal alice": 0,
		"--topic shop.carts --resource-pattern-type match": 3, "--topic shop. --resource-pattern-type literal": 0,
		"--deny-host 10.0.0.1": 1, "--allow-principal alice --operation create": 2} {
		out := mustSay(t, "[", words("security acl list --format json "+filter)...)
		if got := strings.Count(out, `"principal"`); got != want {
			t.Errorf("%s: %d ACLs, want %d", filter, got, want)
		}
	}

	// A deletion takes what the filter names, and nothing more.
	mustRefuse(t, "which ACLs?", words("security acl delete")...)
	mustRefuse(t, "is empty", words("security acl delete --allow-principal alice --topic", "")...)
	mustRefuse(t, "no ACL matches", words("security acl delete --allow-principal alcie")...)
	mustRefuse(t, "is no operation", words("security acl create --allow-principal a --cluster --operation any")...)
	mustSay(t, "CREATE", words("security acl delete --topic shop. --dry")...)
	mustSay(t, "CREATE ALLOW OK", words("security acl delete --topic shop. --operation create")...)
	mustSay(t, "DENY OK", words("security acl delete --topic *")...)
	mustSay(t, "PERMISSION\nUser:alice * TOPIC shop. PREFIXED READ ALLOW\n",
		words("security acl list --topic shop.")...)
	mustRefuse(t, "TOPIC_AUTHORIZATION_FAILED", words("topic create shop.other", asAlice...)...)
}

func (a *administrator) managesQuotas(t *testing.T) {
	mustSay(t, "user=carol,client-id=<default> OK", words("security quota alter --name user=carol --default client-id "+
		"--add producer_byte_rate=20000000,request_percentage=12.5")...)
	mustSay(t, "OK", words("security quota create --name ip=10.0.0.1 --add connection_creation_rate=5")...)
	mustSay(t, "OK", words("security quota alter --name user=never --add producer_byte_rate=1 --dry")...)
	mustRefuse(t, "Invalid configuration key", words("security quota alter --name user=carol --add speed=1")...)
	mustRefuse(t, "without a unit", words("security quota alter --name user=carol --add producer_byte_rate=1MB")...)
	mustSay(t, "VALUE\nuser=carol,client-id=<default> producer_byte_rate 20000000\n"+
		"user=carol,client-id=<default> request_percentage 12.5\n", words("security quota list --name user=carol")...)

	mustRefuse(t, "it has no quota", words("security quota delete --name user=carol")...)
	mustSay(t, "OK", words("security quota delete --name user=carol --default client-id")...)
	mustSay(t, "OK", words("security quota alter --name ip=10.0.0.1 --delete connection_creation_rate")...)
	mustSay(t, "[]\n", words("security quota list --format json")...)
}

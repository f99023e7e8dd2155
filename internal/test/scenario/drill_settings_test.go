package scenario

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/metadata"
)

// drillOutput runs varve restore --drill, which has to succeed, and returns its standard output.
func drillOutput(t *testing.T, c *testfault.Cluster, format string) string {
	t.Helper()

	// Nobody listens for the broker of c, so the drill must not ask it where its logs end.
	c.SQL.Exec(t, `DELETE FROM broker`)
	out, err := typedCommand("restore --drill --format "+format).output(t, c)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

// changeSettings gives a topic, the brokers, a group, a user and a quota the values of a number,
// and gives a user whose name has the number a password and an ACL.
func changeSettings(t *testing.T, c *testfault.Cluster, number string) {
	t.Helper()
	set := func(of metadata.ConfigResource, name, value string) error {
		return c.Store.AlterConfigs(t.Context(), of, []metadata.ConfigEdit{{Name: name, Value: &value}}, false)
	}
	password := &metadata.SCRAMCredential{Salt: []byte("salt"), Iterations: 4096, StoredKey: []byte("secret" + number),
		ServerKey: []byte("secret")}
	err := errors.Join(
		set(metadata.ConfigResource{Topic: "payments"}, "retention.ms", "777"+number),
		set(metadata.ConfigResource{Topic: "payments"}, "segment.ms", "77777"),
		set(metadata.ConfigResource{Broker: metadata.NoBroker}, "log.retention.ms", "777"+number),
		set(metadata.ConfigResource{Group: "billing"}, "consumer.session.timeout.ms", "4777"+number),
		c.Store.AlterUsers(t.Context(), []metadata.UserChange{
			{User: "alice", Mechanism: metadata.SCRAMSHA512, Credential: password},
			{User: "bob" + number, Mechanism: metadata.SCRAMSHA256, Credential: password}}),
		c.Store.CreateACLs(t.Context(), []metadata.ACL{readingACL("User:bob" + number)}),
		c.Store.AlterQuotas(t.Context(), []metadata.QuotaChange{{Key: "producer_byte_rate",
			Entity: metadata.QuotaEntity{User: metadata.QuotaPart{Name: "alice"}}, Value: new(float64(number[0]))}}))
	check(t, err)
}

func readingACL(principal string) metadata.ACL {
	return metadata.ACL{Resource: kmsg.ACLResourceTypeTopic, Pattern: kmsg.ACLResourcePatternTypeLiteral,
		Name: "payments", Principal: principal, Host: "*", Operation: kmsg.ACLOperationRead, Allow: true}
}

// TestADrillNamesWhatDiffers: things of each kind were changed, made or removed after the backup.
// The drill names these and no others, shows no value, and succeeds. After the next backup it finds
// no difference.
func TestADrillNamesWhatDiffers(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c := newFaultCluster(t)
	for _, name := range []string{"payments", "same", "again", "gone"} {
		c.Create(t, name, 1)
	}
	changeSettings(t, c, "1")
	saveBackup(t, c)

	changeSettings(t, c, "2")
	c.Delete(t, "gone")
	c.Delete(t, "again")
	c.Create(t, "again", 2)
	c.Create(t, "late", 1)
	check(t, c.Store.DeleteACLs(t.Context(), []metadata.ACL{readingACL("User:bob1")}))

	const want = `
KIND             NAME                                     AFTER A RESTORE  SETTINGS
topic            again                                    different        id, partitions
topic            gone                                     back             -
topic            late                                     missing          -
topic            payments                                 different        retention.ms
broker settings  <default>                                different        log.retention.ms
group settings   billing                                  different        consumer.session.timeout.ms
user             alice                                    different        SCRAM-SHA-512
user             bob2                                     missing          SCRAM-SHA-256
acl              User:bob1: allow read on topic payments  back             -
acl              User:bob2: allow read on topic payments  missing          -
quota            user=alice                               different        producer_byte_rate

differences in topics: 4, settings of brokers: 1, settings of groups: 1, users: 2, ACLs: 2, quotas: 1
`
	if said := drillOutput(t, c, "text"); !strings.HasSuffix(said, want) {
		t.Errorf("the drill says\n%s\nwant%s", said, want)
	}

	var report struct{ Differences []map[string]any }
	said := drillOutput(t, c, "json")
	alice := map[string]any{"kind": "user", "name": "alice", "after_restore": "different",
		"settings": []any{"SCRAM-SHA-512"}}
	err := json.Unmarshal([]byte(said), &report)
	if err != nil || len(report.Differences) != 11 || !reflect.DeepEqual(report.Differences[6], alice) {
		t.Errorf("%v\n%s", err, said)
	}

	saveBackup(t, c)
	if said := drillOutput(t, c, "text"); !strings.Contains(said, "would be as they are") {
		t.Errorf("after a backup the drill says\n%s", said)
	}
}

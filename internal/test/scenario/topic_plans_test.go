package scenario

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/connect"
	"varve/internal/client/kafkaops"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testwait"
)

// TestPlansOfFormsAndRestrictedUsers: the console has the plans of the commands, and a plan needs no permission that
// its change does not.
func TestPlansOfFormsAndRestrictedUsers(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startConsoleRig(t)
	admin := r.logIn("admin", "127.0.0.1")
	for _, topic := range []string{"bills", "secret"} {
		r.fill(topic, 1, &kgo.Record{Timestamp: time.Now().AddDate(0, -1, 0)}, &kgo.Record{})
		admin.submit("topics/"+topic+"/setting", "name=retention.ms&value=1y", http.StatusSeeOther, "")
	}

	const loss = "This removes up to 1 record of topic bills older than"
	admin.see("topics/bills/setting?name=retention.ms&value=6m", http.StatusOK, "for 6 minutes", loss)
	admin.see("topics/bills/setting?name=retention.ms&value=long", http.StatusOK, "INVALID_CONFIG")
	admin.see("topics/bills/setting?name=retention.ms&reset=1", http.StatusOK, loss, `name="allow-loss"`)
	admin.submit("topics/bills/setting", "name=retention.ms&reset=1", http.StatusOK, "Nothing was changed")
	admin.submit("topics/bills/setting", "name=retention.ms&reset=1&allow-loss=1", http.StatusSeeOther, "")
	admin.see("topics/bills/delete", http.StatusOK, "topic bills with up to 2 records")
	r.must(r.admin.CommitAllOffsets(t.Context(), "billing", billsAt(1)))
	admin.see("group/delete?name=billing", http.StatusOK, "in topic bills: 1 in partition 0")
	admin.see("group/seek?name=billing&to=end", http.StatusOK, "up to 1 record of bills-0")

	// A record that arrives after the preview stays.
	empty := lastForm(admin.see("topics/bills/empty", http.StatusOK, "up to 2 records of bills-0: offsets 0 to 1"))
	r.must(r.client().ProduceSync(t.Context(), &kgo.Record{Topic: "bills"}).FirstErr())
	admin.submit("topics/bills/empty", empty.Encode()+"&confirm=yes", http.StatusOK, "not the topic's name")
	admin.submit("topics/bills/empty", "confirm=bills&offsets=secret:0:1&id="+empty.Get("id"), http.StatusBadRequest,
		"not those of this topic")
	admin.submit("topics/bills/empty", empty.Encode()+"&confirm=bills", http.StatusSeeOther, "")
	admin.see("topics/bills/empty", http.StatusOK, "up to 1 record of bills-0: offsets 2 to 2")

	admin.see("topics/bills/add-partitions?add=0", http.StatusOK, "cannot be added")
	grow := lastForm(admin.see("topics/bills/add-partitions?add=2", http.StatusOK, "which then has 3")).Encode()
	admin.submit("topics/bills/add-partitions", grow, http.StatusSeeOther, "")
	admin.submit("topics/bills/add-partitions", grow, http.StatusOK, "Nothing was added")
	admin.see("topics/bills/add-partitions", http.StatusOK, "The topic has 3 now")

	// Alice may change one topic without seeing it, and delete another without seeing its settings.
	for topic, operation := range map[string]kadm.ACLOperation{"secret": kadm.OpAlterConfigs, "bills": kadm.OpDelete} {
		created, err := r.admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:alice").AllowHosts().Topics(topic).
			ResourcePatternType(kadm.ACLPatternLiteral).Operations(operation))
		r.must(err)
		r.must(created[0].Err)
	}
	alice := func(line string) []string {
		return words(line, "--brokers", r.addr, "--command-config", r.users.File("alice", "client.properties"))
	}
	const unset = "topic alter-config secret --delete retention.ms"
	testwait.Until(t, processTime, "the ACLs count", func() bool {
		_, alterErr := testcli.RunVarve(t, alice(unset+" --dry")...)
		_, describeErr := testcli.RunVarve(t, alice("topic trim-prefix bills -o 0")...)
		return alterErr == nil && describeErr == nil
	})
	mustSay(t, "an unknown number of records of topic secret (TOPIC_AUTHORIZATION", alice(unset+" --dry-run")...)
	mustSay(t, "secret OK", alice(unset)...)

	flags := connect.Flags{Brokers: r.addr, Settings: r.users.File("alice", "client.properties")}
	client, err := flags.Open(t.Context())
	r.must(err)
	defer client.Close()
	p, err := kafkaops.PlanBrokerConfigs(t.Context(), client, nil, []string{"log.retention.ms"})
	if lines := strings.Join(p.Lines(), "\n"); err != nil || p.Check(false) != nil ||
		!strings.Contains(lines, "topics that the user may not describe") {
		t.Errorf("a default that hidden topics inherit: %v\n%s", err, lines)
	}

	mustSay(t, "it is unknown whether it has any", alice("topic trim-prefix bills -o end --dry-run")...)
	mustSay(t, "it is unknown whether it has any", alice("topic delete bills --dry-run")...)
	mustSay(t, "bills OK", alice("topic delete bills")...)
}

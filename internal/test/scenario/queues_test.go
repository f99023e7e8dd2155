package scenario

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/connect"
	"varve/internal/client/kafkaops"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
)

// eventuallySays repeats a command until varveSays has want.
func eventuallySays(t *testing.T, want string, args ...string) {
	t.Helper()
	eventually(t, func() error {
		if out, err := testcli.VarveSays(t, args...); !strings.Contains(out, want) {
			return fmt.Errorf("no %q in\n%s%w", want, out, err)
		}
		return nil
	})
}

// TestQueuesPage runs the commands of docs/queues.md, with the test's broker in place of varve dev.
func TestQueuesPage(t *testing.T) {
	t.Parallel()
	testenv.CI(t)
	_, addr, _ := startBroker(t, nil)
	page, err := os.ReadFile("../../../docs/queues.md")
	check(t, err)

	var out testcli.Transcript
	for line := range strings.Lines(strings.ReplaceAll(string(page), "\\\n", "")) {
		if !strings.HasPrefix(line, "    ") || line == "    varve dev\n" {
			continue
		}
		args, input := words(line, "--brokers", addr), ""
		if args[0] == "echo" {
			args, input = args[3:], args[1]+"\n"
		}
		if err := testcli.Execute(t.Context(), t, strings.NewReader(input), &out, &out, args[1:]...); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out.Said())
		}
	}

	rest := testcli.TableGaps.ReplaceAllString(out.Said(), " ")
	for _, want := range []string{`"resize"`, `"broken"`, `"broken"`, `"delivery_count": 2`, `"broken"`,
		"__dlq.errors.group", "BACKLOG 2\n", "the offsets are set"} { // a record and its transaction marker
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			t.Fatalf("no %q at its place in\n%s", want, out.Said())
		}
	}
	mustSay(t, "BACKLOG 4\n", "group", "describe", "reindex", "--brokers", addr)
}

func TestShareGroupCommands(t *testing.T) {
	t.Parallel()
	_, addr, _ := startBroker(t, nil)
	on := func(line string, more ...string) []string { return words(line, append(more, "--brokers", addr)...) }
	mustSay(t, "OK", on("topic create jobs")...)
	check(t, testcli.Execute(t.Context(), t, strings.NewReader("a\nb\nc\n"), nil, nil, on("topic produce jobs")...))

	mustRefuse(t, "share.delivery.count.limit", on("group alter-config q -s share.delivery.count.limit=99")...)
	mustSay(t, "OK",
		on("group alter-config q -s share.record.lock.duration.ms=1m -s share.assignment.interval.ms=0")...)
	mustSay(t, "share.record.lock.duration.ms 60000", on("group describe-config q")...)

	const create = " --to start --topics jobs --allow-new-topics"
	mustRefuse(t, "give --share", on("group seek q"+create)...)
	mustSay(t, "are set", on("group seek q --share"+create)...)
	mustSay(t, "are set", on("group seek billing"+create)...)
	mustSay(t, "q Empty share", on("group list")...)
	for line, want := range map[string]string{
		"group seek billing --share" + create:            "is a consumer group",
		"topic consume jobs --share-group billing":       "is a consumer group",
		"topic consume jobs -g q":                        "is a share group",
		"topic consume jobs --share-group q -k a":        "leave out",
		"topic consume jobs --share-group q -o end":      "group seek",
		"topic consume jobs --share-group q --ack maybe": "take accept",
		"topic consume jobs --ack reject":                "--share-group",
		"group offset-delete q -t jobs:0":                "by topic",
	} {
		mustRefuse(t, want, on(line)...)
	}

	// What -n leaves is not even fetched. What cannot be printed is released.
	printed := mustSay(t, `"delivery_count": 1`, on("topic consume jobs --share-group q -n 1")...)
	mustSay(t, "BACKLOG 2\nIN-FLIGHT 0\nTO-REDELIVER 0\n", on("group describe q")...)
	_, closed := io.Pipe()
	check(t, closed.Close())
	if testcli.Execute(t.Context(), t, nil, closed, nil, on("topic consume jobs --share-group q")...) == nil {
		t.Error("no error although nothing was printed")
	}
	eventuallySays(t, "BACKLOG 2\nIN-FLIGHT 0\nTO-REDELIVER 2\n", on("group describe q")...)
	check(t, testcli.Execute(t.Context(), t, strings.NewReader(printed), nil, nil, on("topic produce jobs -f json")...))

	mustSay(t, "jobs 0 1 4 3", on("group seek q --to end --save", filepath.Join(t.TempDir(), "before"))...)
	eventuallySays(t, "BACKLOG 0\nIN-FLIGHT 0\nTO-REDELIVER 0\n", on("group describe q")...)
	mustSay(t, "jobs 0 0 4 4", on("group seek billing --to-group q --dry-run")...)
	mustSay(t, "jobs OK", on("group offset-delete q -t jobs")...)
	mustRefuse(t, "no offset", on("group offset-delete q -t jobs")...)
	mustSay(t, "q OK", on("group delete q")...)
	mustRefuse(t, "no such group", on("group describe q")...)
}

// stuckQueue leaves the group workers with ten records of three hours ago: one awaits a dead letter whose
// topic is gone, one is accepted, one is released, and the returned member holds two.
func stuckQueue(t *testing.T, open func(...kgo.Opt) *kgo.Client) *kgo.Client {
	t.Helper()
	ctx, client := t.Context(), open()
	admin := kadm.NewClient(client)
	_, err := admin.CreateTopics(ctx, 1, 1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")},
		"jobs", "dlq.jobs")
	check(t, err)
	check(t, kafkaops.AlterGroupConfigs(ctx, client, "workers", map[string]*string{
		"share.auto.offset.reset": new("earliest"), "errors.deadletterqueue.topic.name": new("dlq.jobs")}, false))
	_, err = admin.DeleteTopic(ctx, "dlq.jobs")
	check(t, err)
	var records []*kgo.Record
	for range 10 {
		records = append(records, &kgo.Record{Topic: "jobs", Timestamp: time.Now().Add(-3 * time.Hour)})
	}
	check(t, client.ProduceSync(ctx, records...).FirstErr())

	member := open(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(5),
		kgo.ShareMaxRecordsStrict(), kgo.ClientID(hostile))
	fetched := member.PollRecords(ctx, 3) // with two left in its buffer, the client does not fetch ahead
	check(t, fetched.Err())
	for i, ack := range []kgo.AckStatus{kgo.AckReject, kgo.AckAccept, kgo.AckRelease} {
		fetched.Records()[i].Ack(ack)
	}
	check(t, member.FlushAcks(ctx))
	return member
}

// TestStuckQueueIsReported: by the commands and the metrics, and after a restart without consumers.
func TestStuckQueueIsReported(t *testing.T) {
	t.Parallel()
	testenv.CI(t)
	p, addr, dir := startBroker(t, map[string]string{"varve.metrics.lag.interval.ms": "100"})
	member := stuckQueue(t, func(options ...kgo.Opt) *kgo.Client { return newClient(t, addr, options...) })
	isReported := func(inFlight, released int) {
		t.Helper()
		eventuallySays(t, fmt.Sprintf("BACKLOG 9\nIN-FLIGHT %d\nTO-REDELIVER %d\nTO-DEAD-LETTER 1\nREDELIVERIES 0\n"+
			"DEAD-LETTER-ERROR", inFlight, released), "group", "describe", "workers", "--brokers", addr)
		mustSay(t, "QUEUES warning: 1 dead letter cannot be written: varve group describe says why; unfinished "+
			"records are over an hour old in 1 partition", "cluster", "health", "--brokers", addr)
		for name, want := range map[string]int{"backlog": 9, "in_flight": inFlight, "awaiting_redelivery": released,
			"awaiting_dead_letter": 1, "dead_letters_failing": 1, "oldest_record_age_seconds": 3} {
			eventually(t, func() error {
				got, err := testcli.MetricOf(p, "varve_share_group_"+name+`{consumergroup="workers".*}`)
				if strings.HasSuffix(name, "seconds") {
					got /= time.Hour.Seconds()
				}
				if err == nil && int(got) != want {
					err = fmt.Errorf("%s is %v, want %d", name, got, want)
				}
				return err
			})
		}
	}
	isReported(2, 1)
	member.Close()
	p.Stop(t)
	p, addr = testcli.StartConfigured(t, testcli.ConfigOf(dir))
	isReported(0, 3)
}

func TestConsoleShowsAQueue(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startConsoleRig(t)
	member := stuckQueue(t, r.client)
	as := func(user, line string) []string {
		return words(line, "--brokers", r.addr, "--command-config", r.users.File(user, "client.properties"))
	}
	eventuallySays(t, "DEAD-LETTER-ERROR", as("admin", "group describe workers")...)

	admin := r.logIn("admin", "127.0.0.1")
	page := admin.see("group?name=workers", http.StatusOK, "Dead letters cannot be written", `id="lag">9<`,
		`id="oldest">3 h`, "2 in flight", "1 awaiting redelivery", "1 awaiting a dead letter", "5 not yet delivered",
		"share.delivery.count.limit")
	if strings.Contains(page, "<script>alert") {
		t.Error("a client id has become markup")
	}
	for _, list := range []string{"groups", "topics/jobs/consumers"} {
		admin.see(list, http.StatusOK, "share group", "2 in flight", "dead letters fail", `class="n">9<`)
	}

	// A permission on the topic does not reveal the group's figures.
	mustSay(t, "", as("admin", "security acl create --allow-principal alice --operation describe --topic jobs")...)
	flags := connect.Flags{Brokers: r.addr, Settings: r.users.File("alice", "client.properties")}
	alice, err := flags.Open(t.Context())
	check(t, err)
	defer alice.Close()
	g := kafkaops.Group{Name: "workers", IsShare: true, Committed: kafkaops.Offsets{{Topic: "jobs"}: 0}}
	if progress, err := g.ReadProgress(t.Context(), alice); err != nil || progress[0].End != 10 ||
		progress[0].Share != nil {
		t.Errorf("alice sees %+v: %v", progress, err)
	}

	seek := url.Values{"offsets": {"jobs:0:8"}}
	if status := admin.send("group/seek?name=workers", seek).Code; status != http.StatusConflict {
		t.Errorf("a seek with a member has status %d", status)
	}
	member.Close()
	const cause = "dead letters are not written yet"
	if refused := admin.send("group/seek?name=workers", seek); !strings.Contains(refused.Body.String(), cause) {
		t.Errorf("a seek past an unwritten dead letter: %v", refused)
	}
	mustRefuse(t, cause, as("admin", "group seek workers --to end --save "+filepath.Join(t.TempDir(), "before"))...)
	mustRefuse(t, cause, as("admin", "group offset-delete workers -t jobs")...)
	mustRefuse(t, cause, as("admin", "group delete workers")...)
	const giveUp = "group alter-config workers --delete errors.deadletterqueue.topic.name"
	mustSay(t, "removes up to 1 record of group workers before", as("admin", giveUp+" --dry-run")...)
	mustSay(t, "removes the acknowledgements", as("admin", "group delete workers --dry-run")...)
	mustSay(t, "OK", as("admin", giveUp)...)
	eventuallySays(t, "BACKLOG 8\n", as("admin", "group describe workers")...)
	mustSay(t, "LOST 1 (1 rejected)\n", as("admin", "group describe workers")...)
	admin.see("group?name=workers", http.StatusOK, `id="lost"`, "1 rejected")
	admin.send("group/seek?name=workers", seek)
	admin.see("group?name=workers", http.StatusOK, `id="lag">2<`)
}

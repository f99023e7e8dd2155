package cli_test

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/cluster"
	"varve/internal/cli/connect"
	"varve/internal/client/kafkaops"
	"varve/internal/config/environ"
	"varve/internal/test/testcli"
)

func TestUnknownCommandIsNamedFirst(t *testing.T) {
	t.Parallel()
	const list = `unknown command "lst" for "varve topic": did you mean list?`
	for line, want := range map[string]string{"topic lst --brokers a:1": list, "--brokers a:1 topic lst -d": list,
		"cluster config nonsense -X a=b": "see varve cluster config --help", "topc list --brokers a:1": "topic",
		"migrate from-kafak --from a:1": "did you mean from-kafka?", "topic --nonsense": "unknown flag",
		"topic list lst --nonsense": "unknown flag", "migrate up --nonsense": "unknown flag"} {
		mustRefuse(t, want, words(line)...)
	}
	mustSay(t, "Available Commands", "topic")
	mustSay(t, "Available Commands", "topic", "-h")
	mustSay(t, `"name": "describe-storage"`, "topic", "--help-json")
	mustSay(t, mustSay(t, "varve ", "version"), "--version")
}

// TestEverydayCommands: the subtests share a broker with logins and ACLs.
func TestEverydayCommands(t *testing.T) {
	t.Parallel()
	a := startAdministrator(t)
	a.writeHours(t, "secret")
	a.writeHours(t, "alice.own")
	t.Run("metadata", a.readsMetadata)
	t.Run("settings", a.changesSettings)
	t.Run("offsets", a.deletesOffsets)
	t.Run("transactions", a.abortsTransactions)
	t.Run("demo", func(t *testing.T) { // only the profile's broker can refuse alice the topic
		mustRefuse(t, "TOPIC_AUTHORIZATION_FAILED", a.alicesLine("demo --http= --profile admin")...)
		gone := testcli.GoneServer(t)
		mustRefuse(t, gone, words("demo --http= --timeout 100ms --brokers", gone)...)
	})
}

func (a *administrator) alicesLine(line string) []string {
	return words(line+" -X user=alice -X", "pass.file="+filepath.Join(a.Dir, "alice", "password"))
}

func (a *administrator) readsMetadata(t *testing.T) {
	mustSay(t, "ID HOST PORT RACK\n1* ", words("cluster info")...)
	mustSay(t, "secret 0 1 [1] [1]\n", words("cluster info secret -d")...)
	mustRefuse(t, "no such topic", words("cluster info none")...)
	mustSay(t, "ISR\nsecret 0 1 [1] [1]\n", words("cluster partitions list secret -n 1 -p 0")...)
	mustSay(t, "[]\n", words("cluster partitions list -a -n 2 --format json")...)
	mustRefuse(t, "no partition 7", words("cluster partitions list -p 0,7")...)

	var rows []cluster.LogDirRow
	check(t, testcli.PrintsJSON(t, &rows, words("cluster logdirs describe")...))
	if len(rows) != 2 || rows[0].Topic != "alice.own" || *rows[0].Size == 0 {
		t.Fatalf("%+v", rows)
	}
	mustSay(t, fmt.Sprintf("BROKER SIZE ERROR\n1 %d -\n", *rows[0].Size+*rows[1].Size),
		words("cluster logdirs describe --aggregate-into broker --sort-by-size")...)
	mustRefuse(t, "broker 7 is not live", words("cluster logdirs describe -b 7")...)

	// Sizes follow the topic's ACLs, and need none on the cluster.
	mustRefuse(t, "CLUSTER_AUTHORIZATION_FAILED", a.alicesLine("cluster logdirs describe")...)
	mustRefuse(t, "TOPIC_AUTHORIZATION_FAILED", a.alicesLine("topic describe-storage secret")...)
	mustSay(t, fmt.Sprintf("BUCKET-BYTES\nalice.own 1 1 %d 0\n\n", *rows[0].Size), a.alicesLine("topic list -d")...)
	flags := connect.Flags{X: []string{"user=alice", "pass.file=" + filepath.Join(a.Dir, "alice", "password")}}
	alice, err := flags.Open(environ.With(t.Context(), testcli.Environment(t)))
	check(t, err)
	defer alice.Close()
	topics, err := kafkaops.FindTopics(t.Context(), kadm.NewClient(a.Client(t)))
	check(t, err)
	sizes := kafkaops.SizesOf(t.Context(), alice, kafkaops.Partitions(topics))
	if sizes["secret"][0] != (kafkaops.PartitionSize{}) || sizes["alice.own"][0].Disk == nil {
		t.Errorf("%+v", sizes)
	}
}

func (a *administrator) changesSettings(t *testing.T) {
	const get = "cluster config get log.retention.ms"
	mustSay(t, "all OK", words("cluster config set log.retention.ms 9d")...)
	mustSay(t, "1 OK", words("cluster config set log.retention.ms=-1 --node-id 1")...)
	testcli.AwaitOutput(t, "-1\n", get)
	mustSay(t, "OK", words("cluster config set log.retention.ms 8d --dry")...)
	mustSay(t, "OK", words("cluster config unset log.retention.ms --node-id 1")...)
	testcli.AwaitOutput(t, "777600000\n", get)
	mustSay(t, "[hidden]", words("cluster config list --filter metadata.url")...)
	for line, want := range map[string]string{"get nonsense": "no setting", "set nonsense=1": "INVALID_CONFIG",
		"set log.retention.ms -1": "KEY=-1", "set log.retention.ms": "KEY=VALUE", "unset nonsense": "no setting"} {
		mustRefuse(t, want, words("cluster config "+line)...)
	}
	mustRefuse(t, "CLUSTER_AUTHORIZATION_FAILED", a.alicesLine(get)...)

	mustSay(t, "1 OK", words("cluster loggers set tiering -l error")...)
	mustSay(t, " ERROR\n", words("cluster loggers list --filter tiering")...)
	mustSay(t, "1 OK", words("cluster loggers unset tiering")...)
	mustSay(t, " INFO\n", words("cluster loggers list --filter tiering")...)

	mustSay(t, "OK", words("topic create units -c retention.ms=2d")...)
	mustSay(t, "OK", words("topic alter-config units -s segment.bytes=2MiB")...)
	mustSay(t, "\nretention.ms 172800000 ", words("topic describe units")...)
	mustSay(t, "\nsegment.bytes 2097152 ", words("topic describe units")...)
}

func (a *administrator) deletesOffsets(t *testing.T) {
	mustSay(t, "OK", words("topic create read -p 4")...)
	offsets := kadm.Offsets{}
	for p := range int32(4) {
		offsets.AddOffset("read", p, 0, -1)
	}
	check(t, kadm.NewClient(a.Client(t)).CommitAllOffsets(t.Context(), "g", offsets))
	const remove = "group offset-delete g "
	mustRefuse(t, "which offsets?", words(remove)...)
	mustRefuse(t, "write TOPIC PARTITION", words(remove+"-f", writeText(t, "bad", "read 1\nread\n"))...)
	mustRefuse(t, "read-9 the group has no offset there\nread-0 OK\n", words(remove+"-t read:0,9")...)
	mustSay(t, "STATUS\nread-1 OK\n", words(remove+"-f", writeText(t, "good", "\ufeffread 1\r\n\r\n"))...)
	mustSay(t, "STATUS\nread-2 OK\nread-3 OK\n", words(remove+"-t read")...)
}

// emptyCoordinators know no transaction.
type emptyCoordinators struct {
	*kadm.Client
	onList func() error
}

func (c emptyCoordinators) ListTransactions(context.Context, []int64, []string) (kadm.ListedTransactions, error) {
	return nil, c.onList()
}

func (a *administrator) abortsTransactions(t *testing.T) {
	producer := a.Client(t, kgo.TransactionalID("payer"), kgo.DefaultProduceTopic("alice.own"),
		kgo.TransactionTimeout(10*time.Minute))
	check(t, producer.BeginTransaction())
	mustProduce(t, producer, "open")
	mustSay(t, " 600000 [alice.own-0]\n", words("cluster txn list --format wide")...)
	mustSay(t, `"txn_start_offset": 10`, words("cluster txn describe-producers -t alice.own --format json")...)
	mustSay(t, "[]\n", words("cluster txn describe-producers --hanging --format json")...)
	const abort = "cluster txn abort -t alice.own -p 0 --start-offset 10"
	mustRefuse(t, "no hanging transaction", words(abort)...)
	mustRefuse(t, "Describe on all transactional ids", a.alicesLine(abort)...)

	try := func(offset int64, onList func() error) error {
		return kafkaops.AbortHanging(t.Context(), emptyCoordinators{kadm.NewClient(a.Client(t)), onList},
			kafkaops.PartitionName{Topic: "alice.own"}, offset)
	}
	idle := func() error { return nil }
	for name, err := range map[string]error{"another offset": try(9, idle),
		"a missing coordinator":  try(10, func() error { return kerr.CoordinatorNotAvailable }),
		"a producer that writes": try(10, func() error { mustProduce(t, producer, "more"); return nil })} {
		if err == nil {
			t.Errorf("aborted in spite of %s", name)
		}
	}
	check(t, try(10, idle))
	mustProduce(t, a.Client(t, kgo.DefaultProduceTopic("alice.own")), "after")
	mustSay(t, "after", words("topic consume alice.own -o 10 -n 1 --read-committed")...)
}

// TestDevWithAnotherNumberOfBrokers: every file leads to the Postgres that runs now, and missing
// brokers are named.
func TestDevWithAnotherNumberOfBrokers(t *testing.T) {
	testcli.UseProcesses(t)
	t.Parallel()
	data := filepath.Join(t.TempDir(), "data")
	for _, brokers := range []string{"2", "1"} {
		p := testcli.StartProgram(t, words("dev --listen 127.0.0.1:0 --http 127.0.0.1:0 --brokers", brokers, "--data",
			data)...)
		p.Await(t, "console: ")
		if warned := strings.Contains(p.Said(), "Start all with --brokers 2"); warned != (brokers == "1") {
			t.Error(p.Said())
		}
		for _, dir := range []string{"", "broker-1", "broker-2"} {
			mustSay(t, "", words("security user list --config", filepath.Join(data, dir, "varve.properties"))...)
		}
		p.Stop(t)
	}
}

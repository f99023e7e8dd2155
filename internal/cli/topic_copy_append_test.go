package cli_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaops/topiccopy"
	"varve/internal/test/testcli"
)

// A copyEnd is one of two clusters.
type copyEnd struct {
	t      *testing.T
	addr   string
	client *kgo.Client
}

func startCopyEnd(t *testing.T) copyEnd {
	_, addr, _ := startBroker(t, nil)
	return copyEnd{t, addr, newClient(t, addr, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))}
}

func (e copyEnd) on(line string, more ...string) []string {
	return append(words(line, more...), "--brokers", e.addr)
}

// copyTime is that of all records, so that equal values are equal records.
var copyTime = time.Now().Add(-time.Hour)

func (e copyEnd) put(topic string, partition int32, values string) {
	e.t.Helper()
	var records []*kgo.Record
	for value := range strings.FieldsSeq(values) {
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value),
			Timestamp: copyTime})
	}
	check(e.t, e.client.ProduceSync(e.t.Context(), records...).FirstErr())
}

func (e copyEnd) has(topic string, partition int32, want string) {
	e.t.Helper()
	got, err := runVarve(e.t, e.on(fmt.Sprintf("topic consume %s -p %d -o :end -f", topic, partition), "%v ")...)
	if err != nil || strings.TrimSpace(got) != want {
		e.t.Fatalf("%s-%d has %q, %v; want %q", topic, partition, got, err, want)
	}
}

func (e copyEnd) topic(name string) topiccopy.Topic {
	return topiccopy.Topic{Client: e.client, Name: name}
}

func (e copyEnd) origin(name string) topiccopy.Origin {
	m, err := kadm.NewClient(e.client).Metadata(e.t.Context(), name)
	check(e.t, err)
	return topiccopy.Origin{Cluster: m.Cluster, Topic: name, TopicID: [16]byte(m.Topics[name].ID)}
}

// moveTopic gives two clusters a topic with the same records at the same offsets, as a promotion does.
func moveTopic(old, here copyEnd, name string, partitions ...string) {
	for _, e := range []copyEnd{old, here} {
		mustSay(e.t, "OK", e.on(fmt.Sprintf("topic create %s -p %d", name, len(partitions)))...)
		for i, values := range partitions {
			e.put(name, int32(i), values)
		}
	}
}

// advised returns the command that a refusal names.
func advised(t *testing.T, args []string) []string {
	t.Helper()
	_, err := runVarve(t, args...)
	return testcli.Advice(t, fmt.Sprint(err), "topic copy")
}

func TestCopyFromStartOffsets(t *testing.T) {
	t.Parallel()
	old, here := startCopyEnd(t), startCopyEnd(t)
	appendsLateWrites(t, old, here)
	checksStartOffsets(t, old, here)
	appendsBesideProducers(t, old, here)
	stopsBesideAnotherRun(t, old, here)
}

func appendsLateWrites(t *testing.T, old, here copyEnd) {
	moveTopic(old, here, "orders", "a b c x", "d")
	here.put("orders", 0, "own")
	old.put("orders", 0, "x late late") // the first equals the last that was mirrored

	late := advised(t, here.on("topic copy orders orders --append --from-brokers", old.addr))
	if late[len(late)-1] != "0:4,1:1" {
		t.Fatalf("the advice is %s", late)
	}
	here.has("orders", 1, "d")
	mustSay(t, "0 3 7", late...)
	mustSay(t, "0 0 7", late...)

	copied, err := topiccopy.Progress(t.Context(), here.client, old.origin("orders"), "orders")
	if want := map[int32]topiccopy.Range{0: {First: 4, Next: 7}, 1: {First: 1, Next: 1}}; !maps.Equal(copied, want) {
		t.Errorf("the progress is %v, %v", copied, err)
	}

	// Checkpoints expire.
	here.put("orders", 0, "own2")
	old.put("orders", 0, "late")
	mustSay(t, "OK", here.on("group delete", topiccopy.CheckpointGroup(old.origin("orders"), "orders"))...)
	mustSay(t, "0 1 8", late...)
	here.has("orders", 0, "a b c x own x late late own2 late")

	// No record returns to where it came from.
	file := filepath.Join(t.TempDir(), "old.properties")
	check(t, os.WriteFile(file, []byte("bootstrap.servers="+old.addr), 0o600))
	mustSay(t, "", old.on("topic trim-prefix orders -p 0 --offset 2 --no-confirm")...)
	back := advised(t, here.on("topic copy orders orders --append --to-config", file))
	mustSay(t, "0 2 10", back...)
	mustSay(t, "0 0 10", late...)
	mustSay(t, "0 0 10", back...)
	old.has("orders", 0, "c x x late late late own own2")
	here.has("orders", 0, "a b c x own x late late own2 late")

	// A start offset that is copied may expire.
	mustSay(t, "", old.on("topic trim-prefix orders -p 0 --offset 6 --no-confirm")...)
	mustSay(t, "0 0 10", late...)
}

func checksStartOffsets(t *testing.T, old, here copyEnd) {
	moveTopic(old, here, "bills", "a b c", "d")
	mustSay(t, "", old.on("topic trim-prefix bills -p 0 --offset 3 --no-confirm")...)
	old.put("bills", 0, "late")
	empty := filepath.Join(t.TempDir(), "empty.properties")
	check(t, os.WriteFile(empty, nil, 0o600))

	from := "bills bills --append --from-brokers " + old.addr
	for line, want := range map[string]string{
		from + " --start-offsets 0:2,1:1":                 "no longer has start offset 2: its partition 0 begins at 3",
		from + " --start-offsets 0:3,1:2":                 "start offset 2 is beyond the end of partition 1",
		from + " --start-offsets 2:0":                     "names partition 2",
		from + " --start-offsets 3":                       "write PARTITION:OFFSET",
		from + " --start-offsets 0:3 --start-offsets 0:4": "both 3 and 4",
		from + " --start-offsets 0:3":                     "--start-offsets 0:3,1:1",
		from + " --to-brokers " + here.addr:               "would have no effect",
		"bills bills --append --to-brokers " + old.addr:   "where each partition ended when the topic moved",
		"bills bills --from-brokers " + here.addr:         "the same topic",
		"bills bills --from-config " + empty:              "names no brokers",
	} {
		mustRefuse(t, want, here.on("topic copy "+line)...)
	}
	here.has("bills", 0, "a b c")

	mustSay(t, "0 1 4", here.on("topic copy "+from+" --start-offsets 0:3 --start-offsets 1:1")...)
	mustSay(t, "0 2 4", here.on("topic copy bills newest --start-offsets 0:2")...)
	here.has("newest", 0, "c late")
	here.has("newest", 1, "d")
}

// appendsBesideProducers: a producer writes between a run's start and its first copy, and has a transaction open.
func appendsBesideProducers(t *testing.T, old, here copyEnd) {
	moveTopic(old, here, "live", "a")
	old.put("live", 0, "late")
	open := newClient(t, here.addr, kgo.TransactionalID("till"))
	check(t, open.BeginTransaction())
	check(t, open.ProduceSync(t.Context(), &kgo.Record{Topic: "live", Value: []byte("open")}).FirstErr())

	if failure := copyInterleaved(old, here, "live", "own"); failure != "" {
		t.Error(failure)
	}
	mustSay(t, "OK", here.on("group delete", topiccopy.CheckpointGroup(old.origin("live"), "live"))...)
	mustSay(t, "0 0 2", here.on("topic copy live live --append --start-offsets 0:1 --from-brokers", old.addr)...)
	here.has("live", 0, "a open own late")
}

func stopsBesideAnotherRun(t *testing.T, old, here copyEnd) {
	moveTopic(old, here, "twice", "a")
	old.put("twice", 0, "late")
	if failure := copyInterleaved(old, here, "twice", "late"); !strings.Contains(failure, "another copy runs") {
		t.Errorf("a second run is not reported: %q", failure)
	}
}

// afterCommit is a hook that runs once, when a client has stored a checkpoint.
type afterCommit struct{ do func() }

func (h *afterCommit) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	const offsetCommit = 8
	if key == offsetCommit && h.do != nil {
		h.do()
		h.do = nil
	}
}

// copyInterleaved appends from offset 1 on, while somebody else writes a value just before the first copy.
func copyInterleaved(old, here copyEnd, topic, value string) (failure string) {
	hook := &afterCommit{func() { here.put(topic, 0, value) }}
	target := topiccopy.Topic{Client: newClient(here.t, here.addr, kgo.WithHooks(hook)), Name: topic}
	results, err := topiccopy.Run(here.t.Context(), topiccopy.Options{Source: old.topic(topic), Target: target,
		Append: true, StartOffsets: topiccopy.StartOffsets{0: 1}, Progress: func(int) {}})
	check(here.t, err)
	return results[0].Error
}

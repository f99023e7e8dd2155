package cli_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcli"
)

// oddCopies are records that plain JSON, or a topic with the default settings, would not keep. Partition 2 has none.
func oddCopies() []*kgo.Record {
	large := make([]byte, 1_200_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large)
	binary, at := []byte{0xff, 0, '\n', 0x80}, time.UnixMilli
	return []*kgo.Record{
		{Key: []byte("a"), Value: []byte("{\"Grüße\": \"<\u202e\r\n>\"}"), Timestamp: at(1700000000123)},
		{Key: binary, Value: binary, Timestamp: at(1700000000), Headers: []kgo.RecordHeader{
			{Key: string(binary), Value: binary}, {Key: "h", Value: []byte("\x00")}, {Key: "none"}, {Value: []byte{}}}},
		{Key: []byte("a"), Timestamp: at(0), Partition: 1},
		{Key: []byte{}, Value: []byte{}, Timestamp: at(-1), Partition: 1},
		{Value: large, Timestamp: at(1700000000000), Partition: 1},
		{Timestamp: at(1700000000000), Partition: 1},
	}
}

func wantOddCopies(t *testing.T, addr, topic string) {
	t.Helper()
	want := oddCopies()
	offsets, err := runVarve(t, words("topic consume -o :end -f . "+topic, "--brokers", addr)...)
	if err != nil || len(offsets) != len(want) {
		t.Fatalf("%s has %d records, %v", topic, len(offsets), err)
	}

	reader := newClient(t, addr, kgo.ConsumeTopics(topic))
	ctx, cancel := context.WithTimeout(t.Context(), processTime)
	defer cancel()
	var got []*kgo.Record
	for len(got) < len(want) {
		fetches := reader.PollFetches(ctx)
		check(t, fetches.Err())
		got = append(got, fetches.Records()...)
	}
	slices.SortStableFunc(got, func(a, b *kgo.Record) int { return int(a.Partition - b.Partition) })

	describe := func(r *kgo.Record) string {
		return fmt.Sprintf("%d %d %#v %t %#v", r.Partition, r.Timestamp.UnixMilli(), r.Key, r.Value == nil, r.Headers)
	}
	for i, r := range got {
		if describe(r) != describe(want[i]) || !bytes.Equal(r.Value, want[i].Value) {
			t.Errorf("record %d of %s is %s with %.20q", i, topic, describe(r), r.Value)
		}
	}
}

func TestCopyThroughAFile(t *testing.T) {
	t.Parallel()
	c := testcli.StartCommandLine(t, nil)
	on := func(line string, more ...string) []string { return append(words(line, more...), "--brokers", c.Addr) }
	mustSay(t, "OK", on("topic create orders -p 3 -c retention.ms=-1 -c max.message.bytes=2000000")...)
	client := newClient(t, c.Addr, kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchMaxBytes(2_000_000),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	check(t, client.ProduceSync(t.Context(), oddCopies()...).FirstErr())

	path := filepath.Join(t.TempDir(), "orders.jsonl")
	mustSay(t, "1 4 4", on("topic copy orders --to-file", path)...)
	mustRefuse(t, "exists", on("topic copy orders --to-file", path)...)
	mustSay(t, "2 0 -", on("topic copy restored --from-file", path)...)
	mustSay(t, "1 0 -", on("topic copy restored --from-file", path)...)
	mustSay(t, "1 0 -", on("topic copy restored --append --from-file", path)...)
	wantOddCopies(t, c.Addr, "restored")

	// A target that is too small is refused, or is filled up to the record that it refuses.
	mustSay(t, "OK", on("topic create narrow -p 1")...)
	mustRefuse(t, "the source has 3 partitions and the target 1", on("topic copy narrow --from-file", path)...)
	mustSay(t, "OK", on("topic create small -p 3 -c retention.ms=-1")...)
	mustRefuse(t, "1 2 - stopped at line 6: MESSAGE_TOO_LARGE: raise the target's max.message.bytes to 1201328",
		on("topic copy small --from-file", path)...)
	mustSay(t, "OK", on("topic alter-config small -s max.message.bytes=1201328")...)
	mustSay(t, "1 2 -", on("topic copy small --from-file", path)...)
	wantOddCopies(t, c.Addr, "small")

	// The settings of the file's topic may no longer fit its records.
	data, err := os.ReadFile(path)
	check(t, err)
	outdated := strings.NewReplacer(`"2000000"`, `"1000"`, `"retention.ms":"-1"`, `"retention.ms":"1000"`)
	out, err := c.Run(t, outdated.Replace(string(data)), words("topic copy --from-file - fitted")...)
	if err != nil || !strings.Contains(out, "keeps its records for ever") {
		t.Fatal(err, out)
	}
	wantOddCopies(t, c.Addr, "fitted")

	newer, _, err := testcli.RunWithStderr(t, on("topic copy orders --to-file - --start-offsets 0:2,1:3")...)
	check(t, err)
	refusesBadExports(t, c, newer)
	explainsRefusedRecords(t, c)
}

// refusesBadExports changes an export of one record.
func refusesBadExports(t *testing.T, c *testcli.CommandLine, export string) {
	lines := strings.SplitAfter(export, "\n")
	begin, record, end := lines[0], lines[1], lines[2]
	for _, bad := range []struct{ in, want string }{
		{begin + record, "line 2: the export is cut off"},
		{begin + record[:20], "line 2, record 1: unexpected EOF"},
		{begin + record + record + end, "line 4: the export had 1 records, and has 2"},
		{begin + export, "line 2: an export begins"},
		{record + `{"value": "a"}`, "line 2, record 2: it lacks its partition"},
		{"[" + record + "]", "no array"},
		{"", "no records"},
		{record + strings.Replace(record, "orders", "bills", 1), "one topic at a time"},
		{strings.Replace(export, `"version":1`, `"version":2`, 1), "newer varve"},
		{strings.Replace(export, `"partition":1`, `"partition":3`, 1), "partition 3: want 0 to 2"},
		{strings.Replace(export, `"partitions":3`, `"partitions":"3"`, 1), ": partitions cannot be this JSON string"},
		{strings.Replace(export, "1700000000000", "1700000000.0", 1), "want whole milliseconds"},
		{"// orders\n" + export, "line 1, record 1: it is no JSON"},
	} {
		out, err := c.Run(t, bad.in, words("topic copy --from-file - bad")...)
		if err == nil || !strings.Contains(err.Error(), bad.want) {
			t.Errorf("%s: %v, %s; want %s", bad.in, err, out, bad.want)
		}
	}
	mustRefuse(t, "", words("topic describe bad --brokers", c.Addr)...)

	// As the refusals advise, and for a target that must have other partitions.
	if out, err := c.Run(t, record, words("topic copy --from-file - part")...); err != nil {
		t.Error(err, out)
	}
	if out, err := c.Run(t, export+export, words("topic produce narrow -f json -o .")...); err != nil || out != ".." {
		t.Error(err, out)
	}
}

// explainsRefusedRecords: varve topic produce leaves sizes to the topic, and says where it has stopped.
func explainsRefusedRecords(t *testing.T, c *testcli.CommandLine) {
	large := strings.Repeat("x", 1_500_000)
	mustSay(t, "OK", words("topic create tiny -p 1 -c max.message.bytes=1000 --brokers", c.Addr)...)
	for _, fits := range []struct{ flags, in string }{
		{"orders -z none", large},
		{"tiny -z zstd", large[:5000]},
		{"tiny -z none", strings.Repeat(large[:100]+"\n", 50)},
	} {
		if out, err := c.Run(t, fits.in, words("topic produce "+fits.flags)...); err != nil {
			t.Errorf("%s: %v, %s", fits.flags, err, out)
		}
	}

	const good = `{"partition": 0, "value": "a"}` + "\n"
	for _, bad := range []struct{ flags, in, want string }{
		{"tiny -z none", "a\nb\n" + large[:5000] + "\nc\n",
			"max.message.bytes, which is 1000. Stopped at line 3: 2 records were written"},
		{"tiny -f json --keep-partitions", good + "\n" + `{"partition": 1, "value": "a"}` + good,
			"no partition 1, since its last one is 0: add partitions, or let the key choose one. Stopped at line 3, " +
				"record 2: 1 record was written"},
		{"tiny -f json", good + `{"timestamp": 1700000000, "value": "a"}`, "seems to be in seconds"},
		{`tiny -f %d,%v\n`, "1700000000,a\n", "Stopped at line 1: 0 records were written"},
		{"tiny -f json", good + good + "{", "line 3, record 3: unexpected EOF. 2 records were written"},
	} {
		_, err := c.Run(t, bad.in, words("topic produce "+bad.flags)...)
		if err == nil || !strings.Contains(err.Error(), bad.want) {
			t.Errorf("%s: %v; want %s", bad.flags, err, bad.want)
		}
	}
}

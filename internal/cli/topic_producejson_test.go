package cli_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcli"
)

// TestExportAndImport: what consume prints, produce writes again byte for byte. Input that is no
// such record ends the command, after the records before it.
func TestExportAndImport(t *testing.T) {
	t.Parallel()
	c := testcli.StartCommandLine(t, map[string]string{"log.retention.hours": "-1"})
	if out, err := c.Run(t, "", "topic", "create", "orders", "piped", "lines", "strict", "-p", "2"); err != nil {
		t.Fatal(err, out)
	}

	binary := []byte{0xff, 0, '\n', 0x80}
	at := time.UnixMilli
	records := []*kgo.Record{
		{Key: []byte("a"), Value: []byte("{\"Grüße\": \"<\u202e\x00\n>\"}"), Timestamp: at(1700000000123)},
		{Key: binary, Value: binary, Timestamp: at(1600000000000), Headers: []kgo.RecordHeader{
			{Key: "h", Value: binary}, {Key: "h", Value: []byte("text")}, {Key: "none"}, {Value: []byte{}}}},
		{Key: []byte("a"), Timestamp: at(0), Partition: 1},
		{Key: []byte{}, Value: []byte{}, Timestamp: at(5), Partition: 1},
		{Timestamp: at(1700000000000), Partition: 1},
	}
	client := newClient(t, c.Addr, kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	check(t, client.ProduceSync(t.Context(), records...).FirstErr())
	wantCopy := func(topic string) {
		t.Helper()
		reader := newClient(t, c.Addr, kgo.ConsumeTopics(topic))
		ctx, cancel := context.WithTimeout(t.Context(), processTime)
		defer cancel()
		var got []*kgo.Record
		for len(got) < len(records) {
			fetches := reader.PollFetches(ctx)
			check(t, fetches.Err())
			got = append(got, fetches.Records()...)
		}
		if got, want := testcli.RecordsAsText(got), testcli.RecordsAsText(records); !slices.Equal(got, want) {
			t.Errorf("%s has\n%s\nwant\n%s", topic, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}

	export, err := runVarve(t, words("topic consume orders -n 5 --format json --brokers", c.Addr)...)
	check(t, err)
	out, err := c.Run(t, export, words("topic produce piped --format json --keep-partitions -o .")...)
	if err != nil || out != "....." {
		t.Fatal(err, out)
	}
	wantCopy("piped")

	// Without a name, each record goes to the topic that it names.
	export, err = c.Run(t, "", "topic", "consume", "orders", "-n", "5", "--pretty-print=false")
	if err != nil {
		t.Fatal(err, export)
	}
	export = strings.ReplaceAll(export, `"orders"`, `"lines"`)
	if out, err := c.Run(t, export, "topic", "produce", "-f", "json", "--keep-partitions"); err != nil {
		t.Fatal(err, out)
	}
	wantCopy("lines")

	refusesBadRecords(t, c)
}

// refusesBadRecords gives produce a good record, a bad one, and another good one.
func refusesBadRecords(t *testing.T, c *testcli.CommandLine) {
	const good = `{"topic": "strict", "partition": 0, "value": "good"}` + "\n"
	sizes, err := c.Run(t, "", "topic", "consume", "orders", "-n", "1", "--meta-only")
	if err != nil {
		t.Fatal(err, sizes)
	}

	const head = `{"topic": "strict", "partition": 0, `
	for i, bad := range []struct{ in, want string }{
		{"plain text", "invalid character"},
		{"null", "want an object"},
		{"{ }", "want an object"},
		{head + `"key": "a", "item": "lamp"}`, `unknown field "item"`},
		{head + `"value": 7}`, ": value is no string, object or array"},
		{head + `"value": "a", "value_base64": "YQ=="}`, "both value and value_base64"},
		{head + `"headers": [{"key": "h", "value": "", "value_base64": ""}]}`, `header "h": it has both`},
		{head + `"key_base64": "?"}`, "illegal base64"},
		{head + "\"value\": \"\xff\"}", "no UTF-8"},
		{head + `"timestamp": 1700000000000000}`, "want milliseconds"},
		{`{"partition": 0, "value": "a"}`, "no topic"},
		{`{"topic": "strict", "value": "a"}`, "no partition"},
		{sizes, "--meta-only"},
		{head + `"value": "cut off`, "unexpected EOF"},
	} {
		in := good + bad.in
		if bad.want != "unexpected EOF" {
			in += good
		}

		// The offset shows that no earlier run has written more than its first record.
		out, err := c.Run(t, in, "topic", "produce", "-f", "json", "--keep-partitions", "-o", "%o")
		if err == nil || !strings.Contains(err.Error(), "record 2: ") || !strings.Contains(err.Error(), bad.want) ||
			out != fmt.Sprint(i) {
			t.Errorf("%q: %v, and offsets %q; want %s, and offset %d", bad.in, err, out, bad.want, i)
		}
	}

	// A topic with fewer partitions takes the records, unless they are to keep theirs.
	const far = `{"partition": 7, "key": "a", "value": "b"}`
	out, err := c.Run(t, far, "topic", "produce", "strict", "-f", "json", "-o", "%k=%v")
	if err != nil || out != "a=b" {
		t.Errorf("%v: %s", err, out)
	}
	for _, flags := range [][]string{{"-f", "json"}, {"-f", "json", "-p", "0"}, {}} {
		out, err := c.Run(t, far, append([]string{"topic", "produce", "strict", "--keep-partitions"}, flags...)...)
		if err == nil || out != "" {
			t.Errorf("--keep-partitions %s: %v: %s", flags, err, out)
		}
	}
}

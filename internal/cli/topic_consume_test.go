package cli_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/connect"
	"varve/internal/cli/topic"
	"varve/internal/client/kafkaops"
	"varve/internal/test/testcli"
)

// TestRecordsThereAndBack: what produce writes, consume prints, in the range that was asked for.
func TestRecordsThereAndBack(t *testing.T) {
	t.Parallel()
	c := testcli.StartCommandLine(t, nil)
	c.Create(t, "lines", "-p", "2")
	produce := func(in, want string, args ...string) {
		t.Helper()
		got, err := c.Run(t, in, append([]string{"topic", "produce"}, args...)...)
		if err != nil || got != want {
			t.Errorf("produce %s: %v\n%s\nwant\n%s", args, err, got, want)
		}
	}
	produce("a\nb\nc", "0@0 0@1 0@2 ", "lines", "-p", "0", "-o", "%p@%o ", "-k", "key", "-H", "from:me")
	produce("k1 v1\nk2 \n", "0@3 0@4 ", "lines", "-p", "0", "-o", "%p@%o ", "-f", `%k %v\n`, "-Z", "--acks", "1", "-z",
		"zstd")

	// With --acks 1 the answer may come before the high watermark has risen.
	eventually(t, func() error {
		last, err := c.Run(t, "", "topic", "consume", "lines", "-p", "0", "-o", "-1:end", "-f", "%o")
		if err == nil && last != "4" {
			err = fmt.Errorf("the last offset is %q", last)
		}
		return err
	})

	const layout = `%o %k=%v %h{%k:%v};`
	const all = "0 key=a from:me;1 key=b from:me;2 key=c from:me;3 k1=v1 ;4 k2= ;"
	for _, want := range []struct{ offset, out string }{{":end", all}, {"-1:end", "4 k2= ;"}, {"3:4", "3 k1=v1 ;"},
		{"+4:end", "4 k2= ;"}, {"@-1h:end", all}, {"@-2h:-1h", ""}} {
		c.Expect(t, want.out, "topic", "consume", "lines", "-f", layout, "-o", want.offset)
	}
	c.Expect(t, "1 key=b from:me;2 key=c from:me;", "topic", "consume", "lines", "-o", "1", "-n", "2", "-f", layout)
	c.Expect(t, "", "topic", "consume", "lines", "-p", "1", "-o", ":end")

	out, err := c.Run(t, "", "topic", "consume", "li.*", "-r", "-o", "-1:end", "-p", "0")
	if got := regexp.MustCompile(`\d{13}`).ReplaceAllString(out, "NOW"); err != nil || got != `{
  "topic": "lines",
  "key": "k2",
  "timestamp": NOW,
  "partition": 0,
  "offset": 4
}
` {
		t.Errorf("%v\n%s", err, out)
	}

	// A group goes on where it stopped.
	c.Expect(t, "ab", "topic", "consume", "lines", "-g", "readers", "-n", "2", "-f", "%v")
	c.Expect(t, "c", "topic", "consume", "lines", "-g", "readers", "-n", "1", "-f", "%v")

	produce("first", "0@0 ", "made", "-t", "-o", "%p@%o ")

	// What is not written is an error.
	for _, wrong := range []struct{ in, topic, layout, want string }{
		{"x", "nowhere", `%v\n`, "UNKNOWN_TOPIC_OR_PARTITION"},
		{"x", "", `%v\n`, "which topic"},
		{strings.Repeat("x", 2<<20), "lines", `%v\n`, "MESSAGE_TOO_LARGE"},
		{"x", "lines", `%v{hex}\n`, "the input is not written as --format says"},
	} {
		out, err := c.Run(t, wrong.in, "topic", "produce", "-z", "none", "-f", wrong.layout, wrong.topic)
		if err == nil || !strings.HasPrefix(err.Error(), wrong.want) || out != "" {
			t.Errorf("%v, %s; want %s", err, out, wrong.want)
		}
	}
}

// TestRangesEndWithoutRecords: a range ends by itself, also if its last offsets have no record that
// can be printed.
func TestRangesEndWithoutRecords(t *testing.T) {
	t.Parallel()
	c := testcli.StartCommandLine(t, nil)
	c.Create(t, "paid", "-p", "2")

	// The markers of transactions take the last offset of their partition.
	client := newClient(t, c.Addr, kgo.TransactionalID("shop"), kgo.DefaultProduceTopic("paid"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		check(t, client.BeginTransaction())
		err := client.ProduceSync(t.Context(), kgo.StringRecord(map[kgo.TransactionEndTry]string{kgo.TryCommit: "kept;",
			kgo.TryAbort: "aborted;"}[end])).FirstErr()
		check(t, errors.Join(err, client.EndTransaction(t.Context(), end)))
	}

	c.Expect(t, "kept;aborted;", "topic", "consume", "paid", "-o", ":end", "-f", "%v")
	c.Expect(t, "kept;", "topic", "consume", "paid", "-o", ":end", "-f", "%v", "--read-committed")
	c.Expect(t, "", "topic", "consume", "paid", "-o", "1:2", "-f", "%v")
}

// TestWaitingIsSaid: who sees a command wait for new records reads so, once.
func TestWaitingIsSaid(t *testing.T) {
	t.Parallel()
	c := testcli.StartCommandLine(t, nil)
	c.Create(t, "quiet")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	// The line is written when no record has come for a while. Then a record comes.
	var out bytes.Buffer
	printed, err := topic.NewRecordPrinter(&out, "%v")
	check(t, err)
	said := writerFunc(func(text []byte) {
		if string(text) != "waiting for new records, Ctrl-C to stop\n" {
			t.Errorf("%q", text)
		}
		client := newClient(t, c.Addr, kgo.DefaultProduceTopic("quiet"))
		if err := client.ProduceSync(ctx, kgo.StringRecord("at last")).FirstErr(); err != nil {
			t.Error(err)
		}
	})
	consumer := topic.ConsumeOptions{Flags: connect.Flags{Brokers: c.Addr}, Num: 1, Printed: printed, Waits: said,
		Wanted: kafkaops.OffsetRange{To: kafkaops.Bound{Anchor: kafkaops.Nowhere}}}
	if err := consumer.Run(ctx, []string{"quiet"}); err != nil || out.String() != "at last" {
		t.Errorf("%v, %q", err, out.String())
	}
}

// A writerFunc is a writer that a test looks at.
type writerFunc func(text []byte)

func (f writerFunc) Write(text []byte) (int, error) { f(text); return len(text), nil }

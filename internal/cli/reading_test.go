package cli_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/connect"
	"varve/internal/cli/topic"
	"varve/internal/client/kafkaops"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
)

// TestGroupsCommitWhatIsWritten: a group reads records again that could not be written out. It does
// not wait for a topic that does not exist.
func TestGroupsCommitWhatIsWritten(t *testing.T) {
	t.Parallel()
	c := testcli.StartCommandLine(t, nil)
	if _, err := c.Run(t, "a\nb\n", "topic", "produce", "lines", "-t"); err != nil {
		t.Fatal(err)
	}
	full := errors.New("the disk is full")
	err := testcli.Execute(t.Context(), t, nil, failingWriter(func() error { return full }), nil,
		words("topic consume lines -g readers --brokers", c.Addr)...)
	if !errors.Is(err, full) {
		t.Error(err)
	}
	c.Expect(t, "a\nb\n", "topic", "consume", "lines", "-g", "readers", "-n", "2", "-f", "text")

	for _, args := range [][]string{{"line"}, {"line", "-r"}} {
		out, err := c.Run(t, "", append([]string{"topic", "consume", "-g", "readers"}, args...)...)
		if err == nil || !strings.Contains(err.Error(), "no such topic") && !strings.Contains(err.Error(), "no topic") {
			t.Errorf("%s: %v, %s", args, err, out)
		}
	}
}

// TestNewPartitionsAreRead: a command that waits finds partitions and topics that are added.
func TestNewPartitionsAreRead(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := testcli.StartCommandLine(t, nil)
	c.Create(t, "lines", "-p", "1")
	var out bytes.Buffer
	printed, err := topic.NewRecordPrinter(&out, "%t %p;")
	check(t, err)
	waits := writerFunc(func([]byte) {
		c.Expect(t, "TOPIC  STATUS\nlines  OK\n", "topic", "add-partitions", "lines", "--num", "1")
		c.Create(t, "lines2", "-p", "1")
		for name, partition := range map[string]string{"lines": "1", "lines2": "0"} {
			if _, err := c.Run(t, "x", "topic", "produce", name, "-p", partition); err != nil {
				t.Error(err)
			}
		}
	})

	consumer := topic.ConsumeOptions{Flags: connect.Flags{Brokers: c.Addr}, Num: 2, Regex: true, Printed: printed,
		Waits: waits,
		Wanted: kafkaops.OffsetRange{From: kafkaops.Bound{Anchor: kafkaops.AtEnd},
			To: kafkaops.Bound{Anchor: kafkaops.Nowhere}}}
	err = consumer.Run(t.Context(), []string{"lines.*"})
	if got := out.String(); err != nil || got != "lines 1;lines2 0;" && got != "lines2 0;lines 1;" {
		t.Errorf("%v, %q", err, got)
	}
}

// TestRemovedWhileRead: a range ends if what is left of it is removed.
func TestRemovedWhileRead(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := testcli.StartCommandLine(t, nil)
	if _, err := c.Run(t, "a\nb\n", "topic", "produce", "lines", "-t", "-p", "0"); err != nil {
		t.Fatal(err)
	}
	printed, err := topic.NewRecordPrinter(writerFunc(func(text []byte) { t.Errorf("%q", text) }), "%v")
	check(t, err)
	consumer := &topic.ConsumeOptions{Flags: connect.Flags{Brokers: c.Addr}, Printed: printed,
		Wanted: kafkaops.OffsetRange{To: kafkaops.Bound{Anchor: kafkaops.AtEnd}}}
	parts, err := consumer.FindParts(t.Context(), []string{"lines"})
	check(t, err)

	if out, err := c.Run(t, "", "topic", "trim-prefix", "lines", "-o", "end"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	r := topic.Consumer{ConsumeOptions: consumer}
	r.Client = newClient(t, c.Addr, kgo.ConsumePartitions(r.Begin(parts)))
	ctx, cancel := context.WithTimeout(t.Context(), processTime)
	defer cancel()
	if err := r.Run(ctx); err != nil {
		t.Error(err)
	}
}

package cli_test

import (
	"context"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/connect"
	"varve/internal/cli/topic"
	"varve/internal/client/kafkaops"
	"varve/internal/test/testcli"
)

// TestEachCodecAndTheCount: produce packs its records as -z says, and consume reads all of them. A
// terminal is told how many records are read, and how fast.
func TestEachCodecAndTheCount(t *testing.T) {
	t.Parallel()
	c := testcli.StartCommandLine(t, nil)
	c.Create(t, "packed")
	ctx, cancel := context.WithTimeout(t.Context(), processTime)
	defer cancel()

	// The codecs are in the order of their numbers. A client packs only what gets smaller by that.
	var all string
	reader := newClient(t, c.Addr, kgo.ConsumeTopics("packed"))
	for number, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		value := strings.Repeat(codec+" ", 100)
		all += value
		if out, err := c.Run(t, value, "topic", "produce", "packed", "-z", codec); err != nil {
			t.Fatalf("%s: %v\n%s", codec, err, out)
		}
		read := reader.PollFetches(ctx).Records()
		if len(read) != 1 || int(read[0].Attrs.CompressionType()) != number {
			t.Fatalf("%s: the topic has %+v", codec, read)
		}
	}
	c.Expect(t, all, "topic", "consume", "packed", "-o", ":end", "-f", "%v")

	var terminal strings.Builder
	printed, err := topic.NewRecordPrinter(io.Discard, "%v")
	check(t, err)
	wanted, err := kafkaops.ParseRange(":end", time.Now())
	check(t, err)
	consumer := topic.ConsumeOptions{Flags: connect.Flags{Brokers: c.Addr}, Printed: printed, Counts: &terminal,
		Wanted: wanted}
	err = consumer.Run(ctx, []string{"packed"})
	if err != nil || !regexp.MustCompile(`5/5, \d+ records/`).MatchString(terminal.String()) {
		t.Errorf("%v, %q", err, terminal.String())
	}
}

package cli_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/topic"
	"varve/internal/client/kafkaops"
	"varve/internal/config/environ"
	"varve/internal/test/testcli"
)

// writeHours makes a topic with ten records, one for each hour before now. Their keys are even and
// odd, and their values are their offsets.
func (a *administrator) writeHours(t *testing.T, topic string) {
	t.Helper()
	mustSay(t, "OK", "topic", "create", topic, "-p", "1")
	var records []*kgo.Record
	for i := range 10 {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte([]string{"even", "odd"}[i%2]),
			Value: fmt.Append(nil, i), Timestamp: time.Now().Add(time.Duration(i-10) * time.Hour)})
	}
	if err := a.Client(t).ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func (a *administrator) seeksGroups(t *testing.T) {
	a.writeHours(t, "hours")
	admin := kadm.NewClient(a.Client(t))
	seek := func(flags string) []string {
		return words("group seek "+flags, "--save", filepath.Join(t.TempDir(), "before.csv"))
	}
	isAt := func(grp string, want int64) {
		t.Helper()
		g, err := kafkaops.FindOffsets(t.Context(), admin, grp)
		got := g.Committed
		if err != nil || got[kafkaops.PartitionName{Topic: "hours", Partition: 0}] != want {
			t.Fatalf("%s is at %v, want %d: %v", grp, got, want, err)
		}
	}

	mustRefuse(t, "--allow-new-topics", seek("night --to start --topics hours")...)
	mustSay(t, "hours 0 - 4 - -\n", seek("night --to 4 --topics hours --allow-new-topics")...)
	mustSay(t, "hours 0 4 10 6 -\nnothing was changed", seek("night --to end --dry-run")...)
	isAt("night", 4)
	for _, step := range []struct {
		to   string
		want int64
	}{{"end", 10}, {"-3", 7}, {"+99", 10}, {"start", 0}, {"-150m", 8}, {"offset:2", 2}, {"2001-01-01", 0},
		{fmt.Sprint(time.Now().Add(-270 * time.Minute).UnixMilli()), 6}} {
		mustSay(t, "the offsets are set", seek("night --to "+step.to)...)
		isAt("night", step.want)
	}

	// The command that is printed undoes the seek.
	out := mustSay(t, "not 99: the log ends here", seek("night --to 99 --profile admin")...)
	mustSay(t, `"new_offset": 6`, append(testcli.Advice(t, out, "group seek"), "--format", "json",
		"--save", filepath.Join(t.TempDir(), "again.csv"))...)
	isAt("night", 6)
	mustSay(t, "hours 0 - 6", seek("day --to-group night")...)
	mustRefuse(t, `"nihgt" has no offsets`, seek("day --to-group nihgt")...)
	mustRefuse(t, "line 2", seek("day --to-file "+writeText(t, "offsets", "hours 0 1\nhours,0\n"))...)
	mustRefuse(t, "no partition 1", seek("day --to-file "+writeText(t, "offsets", "hours 0 1\nhours,1,1\n"))...)

	// A member would overwrite the offsets.
	member := a.Client(t, kgo.ConsumerGroup("day"), kgo.ConsumeTopics("hours"), kgo.DisableAutoCommit())
	if err := member.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	mustRefuse(t, "has members", seek("day --to start")...)
	isAt("day", 6)
}

func (a *administrator) consumesByKey(t *testing.T) {
	a.writeHours(t, "keyed")
	for flags, want := range map[string]string{"-k even -o :end": "02468", "-k odd -n 2": "13", "-k none -o :end": ""} {
		if out, err := runVarve(t, words("topic consume keyed -f %v "+flags)...); out != want || err != nil {
			t.Errorf("%s: %q, %v", flags, out, err)
		}
	}
	mustRefuse(t, "give one of them", words("topic consume keyed -k odd -g readers")...)

	// A terminal shows how many of all records are read, and how fast.
	var records, progress strings.Builder
	printed, err := topic.NewRecordPrinter(&records, "%v")
	if err != nil {
		t.Fatal(err)
	}
	consumer := topic.ConsumeOptions{Printed: printed, Counts: &progress,
		Wanted: kafkaops.OffsetRange{To: kafkaops.Bound{Anchor: kafkaops.AtEnd}}}
	err = consumer.Run(environ.With(t.Context(), testcli.Environment(t)), []string{"keyed"})
	if err != nil || !strings.Contains(progress.String(), "/10,") || !strings.Contains(progress.String(), "records/") {
		t.Errorf("%v, %q", err, progress.String())
	}
}

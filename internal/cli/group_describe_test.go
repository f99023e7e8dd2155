package cli_test

import (
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcli"
)

// TestGroups: a group's lag is told in records and seconds, and a dash stands for what is not
// known. A group that has members is not deleted.
func TestGroups(t *testing.T) {
	t.Parallel()
	c := testcli.StartCommandLine(t, nil)
	c.Create(t, "bills", "-p", "3")
	client := newClient(t, c.Addr, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	hourAgo := time.Now().Add(-time.Hour)
	for partition, count := range []int{3, 2, 0} {
		for range count {
			record := &kgo.Record{Topic: "bills", Partition: int32(partition), Value: []byte("x"), Timestamp: hourAgo}
			if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	offsets := kadm.Offsets{}
	offsets.AddOffset("bills", 0, 1, -1)
	offsets.AddOffset("bills", 1, 2, -1)
	if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), "billing", offsets); err != nil {
		t.Fatal(err)
	}

	c.Expect(t, "BROKER  GROUP    STATE\n1       billing  Empty\n", "group", "list")
	out, err := c.Run(t, "", "group", "describe", "billing", "none")
	if err == nil || err.Error() != "1 of 2 failed" || !regexp.MustCompile(`TOTAL-LAG +2\n\n`+
		`TOPIC +PARTITION +CURRENT-OFFSET +LOG-START-OFFSET +LOG-END-OFFSET +LAG +LAG-SECONDS .*\n`+
		`bills +0 +1 +0 +3 +2 +3[67]\d\d .*\n`+`bills +1 +2 +0 +2 +0 +0 .*\n\n`+
		`GROUP +none\nERROR +GROUP_ID_NOT_FOUND`).MatchString(out) {
		t.Errorf("%v\n%s", err, out)
	}

	// A member has partitions, also those for which the group has committed nothing.
	for _, protocol := range []string{"classic", "consumer"} {
		options := []kgo.Opt{kgo.ConsumerGroup(protocol), kgo.ConsumeTopics("bills"), kgo.ClientID("reader"),
			kgo.DisableAutoCommit()}
		if protocol == "consumer" { // KIP-848
			options = append(options, kgo.ServerSideBalancer(), kgo.Balancers(kgo.RangeBalancer()))
		}
		member := newClient(t, c.Addr, options...)
		if got := member.PollRecords(t.Context(), 1); got.Err() != nil {
			t.Fatal(got.Err())
		}
		eventually(t, func() error {
			out, err = c.Run(t, "", "group", "describe", protocol)
			if !regexp.MustCompile(`TOTAL-LAG +-\n(?s:.*)bills +2 +- +0 +0 +- +- +\S+ +reader +`).MatchString(out) {
				return errors.Join(err, errors.New(out))
			}
			return nil
		})
		out, err := c.Run(t, "", "group", "delete", protocol)
		if err == nil || !strings.Contains(out, "NON_EMPTY_GROUP") {
			t.Errorf("%v\n%s", err, out)
		}
		member.Close()
	}
	c.Expect(t, "GROUP    STATUS\nbilling  OK\n", "group", "delete", "billing")
}

// TestLagOfAGroupThatReadsHistory: the lag has its seconds also if only the bucket has the next
// record.
func TestLagOfAGroupThatReadsHistory(t *testing.T) {
	t.Parallel()
	c := testcli.StartCommandLine(t, map[string]string{"varve.metadata.standby.lag.ms": "0",
		"remote.log.manager.task.interval.ms": "100", "log.retention.check.interval.ms": "100"})
	c.Create(t, "bills", "-c", "internal.segment.bytes=1024",
		"-c", "local.retention.bytes=1")
	client := newClient(t, c.Addr, kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 3 {
		record := &kgo.Record{Topic: "bills", Value: make([]byte, 600), Timestamp: time.Now().Add(-time.Hour)}
		if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	admin := kadm.NewClient(client)
	eventually(t, func() error {
		local, err := admin.ListLocalLogStartOffsets(t.Context(), "bills")
		if first, _ := local.Lookup("bills", 0); first.Offset < 1 {
			return errors.Join(err, errors.New("the first record is still on the disk"))
		}
		return nil
	})
	offsets := kadm.Offsets{}
	offsets.AddOffset("bills", 0, 0, -1)
	if err := admin.CommitAllOffsets(t.Context(), "billing", offsets); err != nil {
		t.Fatal(err)
	}

	// The command leaves the seconds out if the bucket takes longer than kafkaops.fetchMaxWait.
	eventually(t, func() error {
		out, err := c.Run(t, "", "group", "describe", "billing")
		if err != nil || !regexp.MustCompile(`bills +0 +0 +0 +3 +3 +3[67]\d\d `).MatchString(out) {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
}

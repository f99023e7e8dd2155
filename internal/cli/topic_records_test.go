package cli

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testpg"
)

// TestRemovedRecordsComeBack: somebody shortens a topic's retention by mistake, and then deletes
// records. They come back as another topic, and a consumer reads them from the first one on. The
// broker is killed before it has made the logs of that topic.
func TestRemovedRecordsComeBack(t *testing.T) {
	useProcesses(t)
	const records, removed = 6, 4
	url := testpg.URL(t)
	p, addr, logDir := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": url,
		"varve.bucket.url": "file://" + t.TempDir(), "remote.log.manager.task.interval.ms": "100",
		"log.retention.check.interval.ms": "100"})
	client := newClient(t, addr, kgo.ProducerBatchCompression(kgo.NoCompression()))
	admin := kadm.NewClient(client)
	small := "1048576"
	settings := map[string]*string{"segment.bytes": &small}
	if _, err := admin.CreateTopic(t.Context(), 1, 1, settings, "flights"); err != nil {
		t.Fatal(err)
	}
	for i := range records {
		record := &kgo.Record{Topic: "flights", Value: []byte(large(i))}
		if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	awaitTiered(t, client, records-1)

	// Each segment has one record. Three of them are enough for this setting.
	short := "1500000"
	_, err := admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "retention.bytes",
		Value: &short}}, "flights")
	if err != nil {
		t.Fatal(err)
	}
	awaitStart(t, admin, removed-1)
	var upTo kadm.Offsets
	upTo.AddOffset("flights", 0, removed, -1)
	if _, err := admin.DeleteRecords(t.Context(), upTo); err != nil {
		t.Fatal(err)
	}

	config := filepath.Join(filepath.Dir(logDir), "varve.properties")
	restore := func(args ...string) (said string, err error) {
		t.Helper()
		args = append([]string{"topic", "restore", "flights", "--records", "--config", config}, args...)
		p := startProgram(t, args...)
		err = p.end(t)
		return p.said(), err
	}
	if said, err := restore("--dry-run"); err != nil || !strings.Contains(said, "retention.bytes") {
		t.Errorf("%v\n%s", err, said)
	}
	if said, err := restore("--as", "flights-removed"); err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	if err := p.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = p.end(t)
	if said, err := restore("--as", "flights-removed"); err == nil || !strings.Contains(said, "already exists") {
		t.Errorf("restored twice: %v\n%s", err, said)
	}

	_, addr = startConfigured(t, config)
	reader := newClient(t, addr, kgo.ConsumeTopics("flights-removed"))
	for want := 0; want < removed; {
		fetches := reader.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset != int64(want) || string(r.Value) != large(want) {
				t.Fatalf("%.9q at offset %d, want %d", r.Value, r.Offset, want)
			}
			want++
		})
	}
}

// awaitStart waits until topic flights begins at offset at.
func awaitStart(t *testing.T, admin *kadm.Client, at int64) {
	t.Helper()
	eventually(t, func() error {
		starts, err := admin.ListStartOffsets(t.Context(), "flights")
		if err != nil {
			return err
		}
		if o, _ := starts.Lookup("flights", 0); o.Offset != at {
			return fmt.Errorf("the log begins at %d", o.Offset)
		}
		return nil
	})
}

// TestRestoredRecordsHaveSettingsAndGroups: the new topic has the settings of the original, except
// those that would lose its records. The step that the command names brings a group there.
func TestRestoredRecordsHaveSettingsAndGroups(t *testing.T) {
	useProcesses(t)
	o := startOperator(t)
	o.commit(10)
	moment := backedUpMoment(t, o.broker).Format(time.RFC3339Nano)
	o.deleteRecords(20)
	o.commit(25)

	// The first restore has the records uploaded.
	o.run(``, "topic", "restore", "flights", "--records", "--as", "first")
	var edits []kadm.AlterConfig
	for name, value := range map[string]string{"max.message.bytes": "4321", "retention.ms": "86400000",
		"retention.bytes": "1000000", "cleanup.policy": "compact,delete", "remote.log.copy.disable": "true",
		"remote.storage.enable": "false"} {
		edits = append(edits, kadm.AlterConfig{Name: name, Value: &value})
	}
	if altered, err := o.admin.AlterTopicConfigs(t.Context(), edits, "flights"); err != nil || altered[0].Err != nil {
		t.Fatal(altered, err)
	}

	const step = "group seek GROUP --at-time-of MOMENT --topic flights --onto back"
	o.run(": varve "+step+`\n`, "topic", "restore", "flights", "--records", "--as", "back")
	t.Chdir(t.TempDir()) // where the command saves offsets
	seek := strings.Fields(strings.NewReplacer("GROUP", "billing", "MOMENT", moment).Replace(step))

	// A new topic has no leader for a moment.
	eventually(t, func() error { return o.try(`back +0 +- +10 +-\nthe offsets are set`, seek...) })

	described, err := o.admin.DescribeTopicConfigs(t.Context(), "back")
	if err != nil || len(described[0].Configs) == 0 {
		t.Fatal(described, err)
	}
	want := map[string]string{"max.message.bytes": "4321", "retention.ms": "-1", "retention.bytes": "-1",
		"cleanup.policy": "delete", "remote.log.copy.disable": "false", "remote.storage.enable": "true"}
	for _, c := range described[0].Configs {
		if value, found := want[c.Key]; found && c.MaybeValue() != value {
			t.Errorf("%s is %s, want %s", c.Key, c.MaybeValue(), value)
		}
	}
}

// deleteRecords removes the records of topic flights below offset.
func (o *operator) deleteRecords(offset int64) {
	o.t.Helper()
	var upTo kadm.Offsets
	upTo.AddOffset("flights", 0, offset, -1)
	deleted, err := o.admin.DeleteRecords(o.t.Context(), upTo)
	if err := errors.Join(err, deleted.Error()); err != nil {
		o.t.Fatal(err)
	}
}

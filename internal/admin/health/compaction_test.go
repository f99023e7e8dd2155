package health

import (
	"strings"
	"testing"

	"github.com/google/uuid"

	"varve/internal/cluster/unwritable"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/store/manifest"
	"varve/metadata"
)

// compacted returns a state at a feature level whose topic orders is compacted, and has one more setting.
func compacted(t *testing.T, level, name, value string) State {
	t.Helper()
	cfg, err := config.NewBroker(map[string]string{"varve.bucket.url": "file:///bucket"})
	if err != nil {
		t.Fatal(err)
	}
	s := reported()
	for _, b := range s.Image.Brokers {
		b.MaxFeatureLevel = feature.Newest
	}
	s.Image.BrokerConfigs = map[metadata.BrokerID]map[string]string{-2: {feature.Name: level}}
	s.Image.Topics[uuid.UUID{9}].Configs = map[string]string{"cleanup.policy": "compact", name: value}
	s.Compaction = CompactionOf(s.Image, cfg, true)
	return s
}

func TestOverdueCompactionIsNamed(t *testing.T) {
	t.Parallel()
	s := compacted(t, "5", "segment.ms", "1000")
	want := func(state, text string) string {
		t.Helper()
		r := Evaluate(s)
		c := checkNamed(r, "compaction")
		if c.State != state || !strings.Contains(c.Detail, text) || !r.Healthy {
			t.Errorf("%s, healthy %t; want %s: %s", c, r.Healthy, state, text)
		}
		return c.Detail
	}
	want(Unknown, "Postgres")
	s.Compaction.OverdueKnown = true
	want(OK, "1 topic")

	s.Compaction.Overdue = []manifest.OverdueCompaction{{Since: s.Now, WaitsFor: "an erasure",
		TopicPartition: metadata.TopicPartition{TopicID: uuid.UUID{9}}}}
	want(Warning, "orders-0, where it waits for an erasure")
	s.MayDescribe = func(string) bool { return false }
	if said := want(Warning, "1 partition"); strings.Contains(said, "orders") || strings.Contains(said, "erasure") {
		t.Errorf("the topic is hidden, but: %s", said)
	}
}

func TestAFullDiskNamesTheCompactedTopicsThatStay(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ level, name, value, want string }{
		{"5", "segment.ms", "1000", "or enlarge it"},
		{"4", "segment.ms", "1000", "the feature level is below 5: orders"},
		{"5", "remote.storage.enable", "false", "they have no uploads: orders"},
		{"5", "remote.log.copy.disable", "true", "they have no uploads: orders"},
	} {
		s := compacted(t, c.level, c.name, c.value)
		full := []unwritable.Dir{{ID: uuid.UUID{1}, Path: "/d", Reason: unwritable.Full}}
		s.Image.BrokerConfigs[unwritable.StoreID] = unwritable.NewSet(1, s.Image.Brokers[1].Epoch, full)
		if got := checkNamed(Evaluate(s), "brokers"); !strings.HasSuffix(got.Detail, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

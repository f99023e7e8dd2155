package replica

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"varve/metadata"
)

func TestRebuildingTheOffsetsTopicReportsNoLoss(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]int{metadata.OffsetsTopic: 0, "t": 1} {
		m, d, id := start(t, &ledger{})
		im := image(id, 5, d.ID(), func(p *metadata.Partition) { p.Recovery = metadata.Recovering })
		topic := im.Topics[id]
		topic.Name, topic.Configs = name, metadata.OffsetsTopicConfigs()
		for i := int32(1); i < metadata.GroupShards; i++ {
			topic.Partitions = append(topic.Partitions, &metadata.Partition{Leader: metadata.NoBroker,
				TopicPartition: metadata.TopicPartition{TopicID: id, Partition: i}})
		}
		m.Apply(im)
		leading(t, m, id, 5)
		losses := make(chan prometheus.Metric, 1)
		if m.metrics.lostFrom.Collect(losses); len(losses) != want {
			t.Errorf("%s reports %d losses, want %d", name, len(losses), want)
		}
	}
}

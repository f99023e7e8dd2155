package replica

import (
	"testing"

	dto "github.com/prometheus/client_model/go"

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
		var losses dto.Metric
		if err := m.metrics.recoveries.Write(&losses); err != nil || int(losses.GetCounter().GetValue()) != want {
			t.Errorf("%s reports %v losses, want %d: %v", name, &losses, want, err)
		}
	}
}

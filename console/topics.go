package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/wait"
	"varve/internal/client/kafkaops"
	"varve/metadata"
)

// rowsPerPage bounds the long tables.
const rowsPerPage = 50

type topicsPage struct {
	Topics []topicRow
	Pager  pager
	Keeps  string // the retention of a topic that was just created; empty: unknown
}

type topicRow struct {
	Name       string
	Partitions []partition
	Replicas   int
	Trouble    string // empty: healthy
	usage
}

// topics lists the topics. Unless they are sorted by usage, only those of the page are measured.
func (v *visit) topics() error {
	all, err := v.askForTopics(nil)
	if err != nil {
		return err
	}

	var rows []topicRow
	onlyTroubled := v.text("troubled") != ""
	for i := range all {
		t := &all[i]
		if !v.matches(*t.Topic) || onlyTroubled && v.troubleOf(t) == "" {
			continue
		}
		row := topicRow{Name: *t.Topic, Partitions: partitionsOf(t), Trouble: v.troubleOf(t)}
		for _, p := range t.Partitions {
			factor := len(p.Replicas)
			if state := v.stateOf(t.TopicID, p.Partition); state != nil {
				factor = state.ReplicationFactor()
			}
			row.Replicas = max(row.Replicas, factor)
		}
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b topicRow) int { return strings.Compare(a.Name, b.Name) })

	var page topicsPage
	if v.text("done") == "created" {
		page.Keeps = v.describeRetention(v.text("q"))
	}
	if key := sortKeys[v.text("sort")]; key != nil {
		v.measureTopics(rows)
		slices.SortStableFunc(rows, func(a, b topicRow) int { return cmp.Compare(key(b.usage), key(a.usage)) })
		page.Topics, page.Pager = paged(v, rows, rowsPerPage)
	} else {
		page.Topics, page.Pager = paged(v, rows, rowsPerPage)
		v.measureTopics(page.Topics)
	}
	return v.show("topics", "topics", "Topics", page)
}

// measureTopics enters the usage of topics.
func (v *visit) measureTopics(rows []topicRow) {
	var partitions []partition
	for _, row := range rows {
		partitions = append(partitions, row.Partitions...)
	}
	logs := v.logRanges(partitions, false)
	measureRates := func(logs map[kafkaops.PartitionName]kafkaops.LogRange) {
		for i := range rows {
			rows[i].Rate = v.writeRate(rows[i].Partitions, logs)
		}
	}
	measureRates(logs)
	if v.text("sort") == "rate" && slices.ContainsFunc(rows, func(row topicRow) bool { return row.Rate == unknown }) {
		wait.Sleep(v.ctx, minRateWindow) // the order needs a second sample now
		measureRates(v.logRanges(partitions, false))
	}

	usages := v.usageOf(partitions, logs)
	for i := range rows {
		for _, p := range rows[i].Partitions {
			rows[i].add(usages[p.PartitionName])
		}
	}
}

// sumOfKnown returns a sum, which is unknown if a part of it is.
func sumOfKnown(a, b int64) int64 {
	if a == unknown || b == unknown {
		return unknown
	}
	return a + b
}

// troubleOf names the worst state among the partitions of a topic; empty: all are healthy.
func (v *visit) troubleOf(t *kmsg.MetadataResponseTopic) (trouble string) {
	for i := range t.Partitions {
		p := &t.Partitions[i]
		if p.Leader < 0 {
			return "leaderless"
		}
		if len(p.ISR) < len(p.Replicas) && !v.onlyGainsReplicas(t.TopicID, p.Partition) {
			trouble = "under-replicated"
		}
	}
	return trouble
}

// onlyGainsReplicas reports whether a partition is in sync but for replicas that a move is adding.
func (v *visit) onlyGainsReplicas(topic metadata.TopicID, partition int32) bool {
	p := v.stateOf(topic, partition)
	return p != nil && !p.UnderReplicated()
}

// stateOf returns a partition with its move, which Kafka's metadata lacks, or nil.
func (v *visit) stateOf(topic metadata.TopicID, partition int32) *metadata.Partition {
	if v.console.cfg.Image == nil {
		return nil
	}
	return v.console.cfg.Image().Partition(metadata.TopicPartition{TopicID: topic, Partition: partition})
}

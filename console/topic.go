package console

import (
	"cmp"
	"slices"

	"varve/internal/client/kafkaops"
)

type partitionsPage struct {
	Partitions []partitionRow
	Pager      pager
}

type partitionRow struct {
	partition
	kafkaops.LogRange
	LocalStart   int64
	Usage        usage
	Moving       bool // only replicas that a move adds are out of sync
	BucketInSync bool
}

// PageNumber returns the page that has the partition in lists that are sorted by number.
func (r partitionRow) PageNumber() int32 { return r.Partition/rowsPerPage + 1 }

func (v *visit) partitions() error {
	all, err := v.topic()
	if err != nil {
		return err
	}

	var page partitionsPage
	key := sortKeys[v.text("sort")]
	if key == nil {
		all, page.Pager = paged(v, all, rowsPerPage)
	}
	logs := v.logRanges(all, false)
	usages := v.usageOf(all, logs)
	if key != nil {
		slices.SortStableFunc(all, func(a, b partition) int {
			return cmp.Compare(key(usages[b.PartitionName]), key(usages[a.PartitionName]))
		})
		all, page.Pager = paged(v, all, rowsPerPage)
	}

	local := v.listOffsets(all, kafkaops.EarliestLocal, false)
	for _, p := range all {
		name, state := p.PartitionName, v.stateOf(p.TopicID, p.Partition)
		page.Partitions = append(page.Partitions, partitionRow{p, logs[name], local.At(name), usages[name],
			len(p.ISR) < len(p.Replicas) && v.onlyGainsReplicas(p.TopicID, p.Partition),
			state != nil && state.BucketInSync})
	}
	return v.show("partitions", "topics", all[0].Topic, page)
}

func orEmpty(text *string) string {
	if text == nil {
		return ""
	}
	return *text
}

type whyPage struct {
	Health   Health // its checks only for those who may describe the cluster
	Findings []Finding
	Retention
	NoRetention string // why Retention is not shown
	Pager       pager  // over the partitions
}

// why says why replicas of a topic are out of sync, and what retention removes.
func (v *visit) why() error {
	all, err := v.topic()
	if err != nil {
		return err
	}
	name := all[0].Topic

	var page whyPage
	all, page.Pager = paged(v, all, rowsPerPage)
	var numbers []int32
	for _, p := range all {
		numbers = append(numbers, p.Partition)
	}
	page.Health = v.console.cfg.Cluster.Health(v.ctx, name)
	if !v.may(toDescribe, theCluster) {
		page.Health.Checks = nil
	}
	page.Findings = slices.DeleteFunc(page.Health.Findings,
		func(f Finding) bool { return !slices.Contains(numbers, f.Partition) })

	// A forecast gives away the settings of retention.
	if !v.may(toDescribeConfigs, onTopic(name)) {
		page.NoRetention = "This needs the right DESCRIBE_CONFIGS on the topic."
	} else if page.Retention, err = v.console.cfg.Cluster.Retention(v.ctx, all[0].TopicID, numbers); err != nil {
		page.NoRetention = problemOf(err).text
	}
	return v.show("why", "topics", name, page)
}

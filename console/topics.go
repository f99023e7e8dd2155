package console

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/kafkaops"
)

// rowsPerPage bounds the long tables.
const rowsPerPage = 50

type topicsPage struct {
	Topics []topicRow
	Pager  pager
}

type topicRow struct {
	Name                 string
	Partitions, Replicas int
	Records              int64
	Trouble              string // empty: healthy
}

// topics lists the topics. Only those of the page cost requests to their leaders.
func (v *visit) topics() error {
	all, err := v.askForTopics(nil)
	if err != nil {
		return err
	}

	var wanted []*kmsg.MetadataResponseTopic
	onlyTroubled := v.text("troubled") != ""
	for i := range all {
		if v.matches(*all[i].Topic) && !(onlyTroubled && troubleOf(&all[i]) == "") {
			wanted = append(wanted, &all[i])
		}
	}
	slices.SortFunc(wanted, func(a, b *kmsg.MetadataResponseTopic) int { return strings.Compare(*a.Topic, *b.Topic) })

	var page topicsPage
	wanted, page.Pager = paged(v, wanted, rowsPerPage)
	var partitions []partition
	for _, t := range wanted {
		partitions = append(partitions, partitionsOf(t)...)
	}
	logs := v.logRanges(partitions, false)

	for _, t := range wanted {
		row := topicRow{Name: *t.Topic, Partitions: len(t.Partitions), Trouble: troubleOf(t)}
		for _, p := range t.Partitions {
			row.Replicas = max(row.Replicas, len(p.Replicas))
			log := logs[kafkaops.PartitionName{Topic: row.Name, Partition: p.Partition}]
			row.Records = sumOfKnown(row.Records, log.Records())
		}
		page.Topics = append(page.Topics, row)
	}
	return v.show("topics", "topics", "Topics", page)
}

// sumOfKnown returns a sum, which is unknown if a part of it is.
func sumOfKnown(a, b int64) int64 {
	if a == unknown || b == unknown {
		return unknown
	}
	return a + b
}

// troubleOf names the worst state among the partitions of a topic; empty: all are healthy.
func troubleOf(t *kmsg.MetadataResponseTopic) (trouble string) {
	for i := range t.Partitions {
		p := &t.Partitions[i]
		if p.Leader < 0 {
			return "leaderless"
		}
		if len(p.ISR) < len(p.Replicas) {
			trouble = "under-replicated"
		}
	}
	return trouble
}

type deletedPage struct {
	Topics []deletedRow
	Pager  pager
}

type deletedRow struct {
	DeletedTopic
	Command string // empty: a newer deletion of the same name has to be restored first
}

// deleted lists the deleted topics that the person may describe.
func (v *visit) deleted() error {
	all, err := v.console.cfg.Cluster.Deleted(v.ctx)
	if err != nil {
		return err
	}

	var rows []deletedRow
	seen := map[string]bool{}
	for _, t := range all {
		if !v.may(toDescribe, onTopic(t.Name)) || !v.matches(t.Name) {
			continue
		}
		row := deletedRow{DeletedTopic: t}
		if !seen[t.Name] && t.NameTaken {
			row.Command = restoreCommand(t.Name, "--as="+t.Name+"-restored")
		} else if !seen[t.Name] {
			row.Command = restoreCommand(t.Name)
		}
		seen[t.Name] = true
		rows = append(rows, row)
	}

	var page deletedPage
	page.Topics, page.Pager = paged(v, rows, rowsPerPage)
	return v.show("deleted", "deleted", "Deleted topics", page)
}

// restoreCommand returns a line for a shell. A topic's name has no character that needs quotes, but
// it may look like a flag.
func restoreCommand(topic string, flags ...string) string {
	words := slices.Concat([]string{topic}, flags)
	if strings.HasPrefix(topic, "-") {
		words = slices.Concat(flags, []string{"--", topic})
	}
	return "varve topic restore " + strings.Join(words, " ")
}

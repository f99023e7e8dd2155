package console

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/client/kafkaops"
)

type emptyTopicPage struct {
	Plan         plan.Plan
	Confirmation url.Values // nil: there is nothing to confirm
	Mistake      string
}

func (v *visit) confirmEmptyTopic() error {
	partitions, err := v.topic(toDelete)
	if err != nil {
		return err
	}
	return v.showEmptyTopic(partitions, "")
}

// showEmptyTopic previews the removal of all records. Its form has the very offsets that it shows, so that later
// records stay.
func (v *visit) showEmptyTopic(partitions []partition, mistake string) error {
	first := partitions[0]
	logs := v.logRanges(partitions, false)
	ends := kafkaops.Offsets{}
	var parts []kafkaops.PartitionRange
	for _, p := range partitions {
		log := logs[p.PartitionName]
		if log.Err != nil {
			return &problem{http.StatusServiceUnavailable, fmt.Sprintf("The records of partition %d are unknown (%s). "+
				"Try again when its leader responds.", p.Partition, kafkaops.Reason(log.Err))}
		}
		if log.Records() > 0 {
			ends[p.PartitionName] = log.End
			parts = append(parts, kafkaops.PartitionRange{Topic: p.Topic, Partition: p.Partition, TopicID: p.TopicID,
				Start: log.Start, End: log.End, From: log.End, To: log.End})
		}
	}

	page := emptyTopicPage{Mistake: mistake}
	removals, err := kafkaops.PlanTrim(v.ctx, v.client, parts)
	switch {
	case err != nil:
		page.Mistake = kafkaops.Reason(err)
	case removals.Removes():
		page.Plan = removals
		page.Confirmation = url.Values{"id": {first.TopicID.String()}, "offsets": {writeOffsets(ends)}}
	}
	return v.show("empty-topic", "topics", first.Topic, page)
}

// emptyTopic removes the records before the offsets of the form.
func (v *visit) emptyTopic() error {
	partitions, err := v.topic(toDelete)
	if err != nil {
		return err
	}
	if mistake := v.checkNameAndID(partitions[0]); mistake != "" {
		return v.showEmptyTopic(partitions, mistake)
	}
	ends, err := parseOffsets(v.text("offsets"))
	if err != nil {
		return badInput("The offsets cannot be read. Begin again at the page of the topic.")
	}

	// Only this topic's permission was checked, so the form cannot name another one.
	byLeader := map[int32]kafkaops.Offsets{}
	known := 0
	for _, p := range partitions {
		if end, ok := ends[p.PartitionName]; ok {
			if byLeader[p.Leader] == nil {
				byLeader[p.Leader] = kafkaops.Offsets{}
			}
			byLeader[p.Leader][p.PartitionName] = end
			known++
		}
	}
	if known < len(ends) {
		return badInput("The offsets are not those of this topic. Begin again at its page.")
	}

	var failures []string
	for leader, offsets := range byLeader {
		for name, start := range kafkaops.Trim(v.ctx, v.broker(leader), offsets) {
			if start.Err != nil {
				failures = append(failures, name.Label()+": "+kafkaops.Reason(start.Err))
			}
		}
	}
	if len(failures) > 0 {
		return &problem{http.StatusBadGateway, fmt.Sprintf("%d of %s may still have their records. %s", len(failures),
			textfmt.Count(len(ends), "partition"), slices.Min(failures))}
	}
	return v.redirect(link("topics/"+partitions[0].Topic+"/partitions", "done", "emptied"))
}

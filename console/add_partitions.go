package console

import (
	"math"
	"net/url"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/plan"
	"varve/internal/client/kafkaops"
)

type addPartitionsPage struct {
	Present      int
	Plan         plan.Plan
	Confirmation url.Values // nil: there is nothing to confirm
	Mistake      string
}

// previewPartitions asks how many partitions to add, and then shows what that means.
func (v *visit) previewPartitions() error {
	partitions, err := v.topic(kmsg.ACLOperationAlter)
	if err != nil {
		return err
	}
	first := partitions[0]
	page := addPartitionsPage{Present: len(partitions)}
	if v.text("add") == "" {
		return v.show("add-partitions", "topics", first.Topic, page)
	}

	page.Plan, err = v.growTopic(partitions, true)
	if err != nil {
		page.Mistake = kafkaops.Reason(err)
	} else {
		page.Confirmation = url.Values{"id": {first.TopicID.String()}, "present": {strconv.Itoa(page.Present)},
			"add": {v.text("add")}}
	}
	return v.show("add-partitions", "topics", first.Topic, page)
}

// addPartitions adds the previewed partitions. Sending the form twice adds them once.
func (v *visit) addPartitions() error {
	partitions, err := v.topic(kmsg.ACLOperationAlter)
	if err != nil {
		return err
	}
	first := partitions[0]
	page := addPartitionsPage{Present: len(partitions)}
	if v.text("id") != first.TopicID.String() || v.text("present") != strconv.Itoa(page.Present) {
		page.Mistake = "Nothing was added: the topic has changed since the preview."
		return v.show("add-partitions", "topics", first.Topic, page)
	}

	if _, err := v.growTopic(partitions, false); err != nil {
		page.Mistake = kafkaops.Reason(err)
		return v.show("add-partitions", "topics", first.Topic, page)
	}
	return v.redirect(link("topics/"+first.Topic+"/partitions", "done", "added"))
}

// growTopic adds as many partitions as the field add says, and returns the plan of that.
func (v *visit) growTopic(partitions []partition, validateOnly bool) (plan.Plan, error) {
	added, err := v.number("add", 0)
	if err != nil || added > math.MaxInt32 {
		return plan.Plan{}, badInput("%q is no number of partitions.", v.text("add"))
	}
	topic := partitions[0].Topic
	p, total, err := kafkaops.PlanPartitions(topic, len(partitions), int(added))
	if err != nil {
		return p, err
	}
	return p, kafkaops.SetPartitionCount(v.ctx, v.here, topic, total, validateOnly)
}

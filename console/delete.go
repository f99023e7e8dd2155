package console

import (
	"errors"
	"net/http"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/client/kafkaops"
)

type deleteTopicPage struct {
	ID       string
	Plan     plan.Plan
	Undelete string // for how long the topic can be restored; empty: it cannot
	Mistake  string
}

func (v *visit) confirmDeleteTopic() error {
	partitions, err := v.topic(toDelete)
	if err != nil {
		return err
	}
	return v.showDeleteTopic(partitions, "")
}

func (v *visit) showDeleteTopic(partitions []partition, mistake string) error {
	p := partitions[0]
	page := deleteTopicPage{ID: p.TopicID.String(), Mistake: mistake}
	topic := kafkaops.TopicInfo{Name: p.Topic, ID: p.TopicID, Partitions: partitions}
	page.Plan = kafkaops.PlanDeletionOf(v.ctx, v.client, []kafkaops.TopicInfo{topic})
	if settings := v.console.cfg.Settings; settings != nil && settings().Undelete > 0 {
		page.Undelete = textfmt.Duration(settings().Undelete.Milliseconds())
	}
	return v.show("delete-topic", "topics", p.Topic, page)
}

// deleteTopic deletes by id, so that an old form cannot delete a new topic of the same name.
func (v *visit) deleteTopic() error {
	partitions, err := v.topic(toDelete)
	if err != nil {
		return err
	}
	p := partitions[0]
	if mistake := v.checkNameAndID(p); mistake != "" {
		return v.showDeleteTopic(partitions, mistake)
	}

	request := kmsg.NewPtrDeleteTopicsRequest()
	request.Topics = []kmsg.DeleteTopicsRequestTopic{{TopicID: p.TopicID}}
	response, err := request.RequestWith(v.ctx, v.here)
	if err != nil {
		return err
	}
	for _, t := range response.Topics {
		if err := refusalOf(t.ErrorCode, t.ErrorMessage); err != nil {
			return err
		}
	}
	return v.redirect(link("topics", "done", "deleted"))
}

// checkNameAndID returns a mistake unless the person has typed the topic's name, and the form is about this topic.
func (v *visit) checkNameAndID(p partition) string {
	switch {
	case v.text("confirm") != p.Topic:
		return "Nothing was deleted: that is not the topic's name."
	case v.text("id") != p.TopicID.String():
		return "Nothing was deleted: another topic has got this name since you opened the page."
	}
	return ""
}

type deleteGroupPage struct {
	groupPage
	Plan plan.Plan
}

func (v *visit) confirmDeleteGroup() error {
	if err := v.require(toDelete, onGroup(v.r.Form.Get("name"))); err != nil {
		return err
	}
	group, progress, err := v.chosenGroup()
	if err != nil {
		return err
	}

	// progress has only the topics that the person may describe from the browser's address.
	var partitions []kafkaops.PartitionName
	for _, p := range progress {
		partitions = append(partitions, p.PartitionName)
	}
	page := deleteGroupPage{group, group.PlanOffsetDeletion(partitions)}
	return v.show("delete-group", "groups", page.Name, page)
}

func (v *visit) deleteGroup() error {
	name := v.r.Form.Get("name")
	if err := v.require(toDelete, onGroup(name)); err != nil {
		return err
	}
	switch _, err := kadm.NewClient(v.client).DeleteGroup(v.ctx, name); {
	case errors.Is(err, kerr.NonEmptyGroup):
		return &problem{http.StatusConflict, "Nothing was deleted, because the group has members. Stop its " +
			"consumers, and try again when they have left."}
	case errors.Is(err, kerr.PolicyViolation):
		return &problem{http.StatusConflict, "Nothing was deleted, because " + kafkaops.ErrDeadLetters.Error() + "."}
	case errors.Is(err, kerr.GroupIDNotFound):
		return &problem{http.StatusNotFound, "There is no such group. It may be deleted already."}
	case err != nil:
		return err
	}
	return v.redirect(link("groups", "done", "deleted"))
}

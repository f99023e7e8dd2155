package console

import (
	"errors"
	"net/http"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/textfmt"
	"varve/internal/client/kafkaops"
)

type deleteTopicPage struct {
	ID       string
	Undelete string // for how long the topic can be restored; empty: it cannot
	Mistake  string
}

func (v *visit) confirmDeleteTopic() error {
	partitions, err := v.topic(toDelete)
	if err != nil {
		return err
	}
	return v.showDeleteTopic(partitions[0], "")
}

func (v *visit) showDeleteTopic(p partition, mistake string) error {
	page := deleteTopicPage{ID: p.TopicID.String(), Mistake: mistake}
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
	switch {
	case v.text("confirm") != p.Topic:
		return v.showDeleteTopic(p, "Nothing was deleted: that is not the topic's name.")
	case v.text("id") != p.TopicID.String():
		return v.showDeleteTopic(p, "Nothing was deleted: another topic has got this name since you opened the page.")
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

func (v *visit) confirmDeleteGroup() error {
	if err := v.require(toDelete, onGroup(v.r.Form.Get("name"))); err != nil {
		return err
	}
	page, _, err := v.chosenGroup()
	if err != nil {
		return err
	}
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

package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin/newtopic"
	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/bucket/compaction"
	"varve/internal/bucket/objstore"
	"varve/internal/store/losses"
	"varve/metadata"
)

// A LossRequest names the topics whose losses are to be accepted.
type LossRequest struct {
	Topic string `json:"topic"`
	// All stands for the topics in which health shows the caller a loss. Older brokers refuse the field.
	All    bool `json:"all,omitempty"`
	DryRun bool `json:"dry_run"`
}

// A LostRange is what JSON says of an accepted loss. End and Bytes are -1 if they are unknown.
type LostRange struct {
	newtopic.Range
	Topic string `json:"topic,omitempty"`
}

// AcceptLoss accepts the stored losses of a topic, and gives up its segments that are missing or damaged in the bucket,
// and that no replica has. Consumers pass over their offsets from then on. It changes nothing if any topic is refused.
func (s *Service) AcceptLoss(ctx context.Context, who Caller, req LossRequest, progress Progress) ([]LostRange, error) {
	plans, err := s.planAcceptance(ctx, who, req)
	if err != nil {
		return nil, err
	}
	shown, givesUp, reindexes := []LostRange{}, false, false
	for _, p := range plans {
		ranges, names := p.describe(progress)
		shown = append(shown, ranges...)
		givesUp = givesUp || len(p.segments.lost) > 0
		reindexes = reindexes || len(p.segments.unindexed) > 0
		if req.DryRun {
			continue
		}
		err := s.applyAcceptance(ctx, p)
		if len(names) > 0 {
			who.Audit(kmsg.ACLOperationDelete, TopicResource(p.topic), "the loss of "+strings.Join(names, ", "), err)
		}
		if err != nil {
			return nil, err
		}
	}

	switch {
	case len(shown) == 0 && reindexes:
		progress.send(Event{Text: "no loss is known, and nothing is given up"})
	case len(shown) == 0:
		progress.send(Event{Text: "no loss is known: `varve tier verify` finds and reports one"})
	case req.DryRun:
		progress.send(Event{Text: "nothing was changed"})
	case givesUp:
		progress.send(Event{Text: "they are given up: consumers pass over them"})
	default:
		progress.send(Event{Text: "the loss is accepted: health and alerts no longer show it"})
	}
	return shown, nil
}

// PlanOfLosses returns the consequences of accepting what a dry run of AcceptLoss has returned.
func PlanOfLosses(ranges []LostRange) (p plan.Plan) {
	for _, r := range ranges {
		where := fmt.Sprintf("%s-%d", r.Topic, r.Partition)
		switch {
		case r.Bytes < 0:
			p.Remove("the warning that %s has or may have lost records from offset %d on", where, r.First)
		case r.MayLackKeys:
			p.Remove("offsets %s of %s, even if their objects come back: deleted keys may return, and others may "+
				"be missing or have older values", textfmt.OffsetRange(r.First, r.End), where)
		default:
			p.Remove("offsets %s of %s, even if their objects come back", textfmt.OffsetRange(r.First, r.End), where)
		}
	}
	return p
}

// topicLosses are the losses of one topic.
type topicLosses struct {
	topic    string
	state    *metadata.Topic
	stored   []losses.Loss
	segments *lossSearch
}

// planAcceptance checks the request and the caller's permissions, and finds the losses.
func (s *Service) planAcceptance(ctx context.Context, who Caller, req LossRequest) (plans []topicLosses, _ error) {
	byTopic := map[string][]losses.Loss{}
	if !req.All {
		if err := CheckNames(req.Topic); err != nil {
			return nil, err
		}
		byTopic[req.Topic] = nil
	} else if req.Topic != "" {
		return nil, errors.New("give either a topic or `all`")
	}
	stored, err := s.Store.Losses(ctx)
	if err != nil {
		return nil, err
	}
	for _, l := range stored {
		if l.Topic == req.Topic || req.All && who.May(kmsg.ACLOperationDescribe, TopicResource(l.Topic)) {
			byTopic[l.Topic] = append(byTopic[l.Topic], l)
		}
	}
	names := slices.Sorted(maps.Keys(byTopic))
	for _, name := range names {
		if err := requireOnTopic(who, name, kmsg.ACLOperationDelete); err != nil {
			return nil, err
		}
	}

	im, err := s.Store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if im.ByName[name] == nil {
			return nil, fmt.Errorf("there is no topic %q", name)
		}
		segments, err := s.findLostSegments(ctx, im.ByName[name])
		if err != nil {
			return nil, fmt.Errorf("topic %s: %w", name, err)
		}
		plans = append(plans, topicLosses{name, im.ByName[name], byTopic[name], segments})
	}
	return plans, nil
}

// describe sends a line for each loss, and returns them for JSON and for the audit log.
func (t topicLosses) describe(progress Progress) (ranges []LostRange, names []string) {
	for i := range t.segments.unindexed {
		progress.send(Event{Text: t.topic + ": " + nameOffsets(&t.segments.unindexed[i]) + " are intact, and stay: " +
			"only their index is missing or damaged, and the leader rebuilds it"})
	}
	for i := range t.segments.lost {
		l := &t.segments.lost[i]
		lacksKeys := l.IsOfCopy() || compaction.Concerns(t.state, l.TopicPartition.Partition, l.BaseOffset)
		ranges = append(ranges, LostRange{newtopic.Range{Partition: l.TopicPartition.Partition, First: l.BaseOffset,
			End: l.EndOffset, Bytes: l.LogBytes, MayLackKeys: lacksKeys}, t.topic})
		names = append(names, nameOffsets(l))
		text := t.topic + ": " + names[i] + " are lost"
		if lacksKeys {
			text += ": keys that were deleted there may return, and others may be missing or have older values"
		}
		progress.send(Event{Text: text})
	}
	for _, l := range t.stored {
		isSame := func(s metadata.RemoteSegment) bool {
			return s.TopicPartition.Partition == l.Partition && s.BaseOffset == l.First
		}
		if l.Cause == losses.DamagedObject || l.Cause == losses.Gap && slices.ContainsFunc(t.segments.lost, isSame) {
			continue // the search has the last word on these
		}
		r := newtopic.Range{Partition: l.Partition, First: l.First, End: -1, Bytes: -1}
		if l.End != nil {
			r.End = *l.End
		}
		ranges = append(ranges, LostRange{r, t.topic})
		names = append(names, fmt.Sprintf("offsets from %d of partition %d (%s)", l.First, l.Partition, l.Cause))
		progress.send(Event{Text: fmt.Sprintf("%s: partition %d %s", t.topic, l.Partition, l)})
	}
	return ranges, names
}

// applyAcceptance ends the alert last, so that it stays after a failure.
func (s *Service) applyAcceptance(ctx context.Context, t topicLosses) error {
	for _, id := range t.segments.intact {
		if err := s.Store.SettleDamage(ctx, id, ""); err != nil {
			return err
		}
	}
	for i := range t.segments.unindexed {
		if err := RequestIndex(ctx, s.Store, &t.segments.unindexed[i], objstore.ErrIndexOnly.Error()); err != nil {
			return err
		}
	}
	if len(t.segments.lost) > 0 {
		if err := s.Store.AcceptLoss(ctx, t.segments.lost); err != nil {
			return err
		}
	}
	return s.Store.MarkAccepted(ctx, t.stored)
}

package kafkaops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/config"
	"varve/internal/share/sharestats"
)

// PlanGroupDeletion returns what is lost with a group. The plan is valid also with an error, which says why the
// coordinator would refuse now: kerr.GroupIDNotFound or ErrGroupHasMembers.
func PlanGroupDeletion(ctx context.Context, client *kgo.Client, group string) (plan.Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	admin := kadm.NewClient(client)
	g := &Group{Name: group}
	DescribeGroups(ctx, admin, g)
	FetchOffsets(ctx, admin, g)

	var p plan.Plan
	switch {
	case errors.Is(g.Err, kerr.GroupIDNotFound):
		return p, g.Err
	case g.Err != nil:
		p.Remove("group %s with all its offsets, which are unknown (%s)", g.Name, whyUnknown(g.Err))
		return p, nil
	}

	// Coordinators leave out the offsets in topics that the user may not describe.
	p.Remove("group %s with all its offsets", g.Name)
	p.Add(g.PlanOffsetDeletion(g.Partitions()))
	if len(g.Members) > 0 {
		return p, ErrGroupHasMembers
	}
	return p, nil
}

// maxShownOffsets is how many offsets of one topic a plan names.
const maxShownOffsets = 8

// PlanOffsetDeletion returns what is lost with the group's offsets in partitions, which are in order.
func (g *Group) PlanOffsetDeletion(partitions []PartitionName) plan.Plan {
	var topics []string
	offsets := map[string][]string{}
	for _, name := range partitions {
		offset, isKnown := g.Committed[name]
		_, hasState := g.backlog[name]
		text := fmt.Sprintf("%d in partition %d", offset, name.Partition)
		switch {
		case isKnown:
		case hasState:
			text = fmt.Sprintf("unknown in partition %d", name.Partition)
		default: // it is only assigned
			continue
		}
		topics = append(topics, name.Topic)
		offsets[name.Topic] = append(offsets[name.Topic], text)
	}

	what := "offsets"
	if g.IsShare {
		what = "acknowledgements, delivery counts and start offsets"
	}
	var p plan.Plan
	for _, topic := range slices.Compact(topics) {
		shown := offsets[topic]
		if more := len(shown) - maxShownOffsets; more > 0 {
			shown = append(shown[:maxShownOffsets], fmt.Sprintf("and %d more", more))
		}
		p.Remove("the %s of group %s in topic %s: %s", what, g.Name, topic, strings.Join(shown, ", "))
	}
	return p
}

// PlanOfSeeks returns the consequences of seeks. A consumer group that only goes back loses nothing.
func (g *Group) PlanOfSeeks(seeks []Seek) plan.Plan {
	var p plan.Plan
	for _, k := range seeks {
		if k.To == Unknown || k.Committed == Unknown {
			continue
		}
		if k.To > k.Committed {
			p.Remove("up to %s of %s from what group %s has yet to read: offsets %s",
				textfmt.Count(int(k.To-k.Committed), "record"), k.Label(), g.Name,
				textfmt.OffsetRange(k.Committed, k.To))
		}
		if g.IsShare {
			p.Remove("the acknowledgements and delivery counts of group %s in %s", g.Name, k.Label())
		}
	}
	return p
}

// PlanGroupConfigs is PlanTopicConfigs for a group, which need not exist.
func PlanGroupConfigs(ctx context.Context, client *kgo.Client, group string, set map[string]string,
	unset []string) (plan.Plan, error) {
	var p plan.Plan
	edit, err := newConfigEdit(kmsg.ConfigSourceGroupConfig, set, unset)
	if err != nil {
		return p, err
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()

	wanted := append(edit.names(), config.DeadLetterTopic, config.ShareDeliveryLimit)
	described := describeSynonyms(ctx, client, kmsg.ConfigResourceTypeGroupConfig, []string{group}, wanted)[group]
	changeOf := func(name string) configChange {
		def, _ := config.GroupDef(name) // an unknown one has no default
		return edit.apply(described.byName[name], name, def.Default)
	}
	for _, name := range edit.names() {
		p.Change("%s", changeOf(name).describe(name, name+" of group "+group, described.err == nil))
	}

	deadLetters := changeOf(config.DeadLetterTopic)
	limit := changeOf(config.ShareDeliveryLimit)
	switch {
	case deadLetters.after != "":
	case described.err != nil:
		if slices.Contains(edit.names(), config.DeadLetterTopic) || limit.isSet {
			p.Remove("an unknown number of failed records of group %s: its settings are unknown (%s)", group,
				whyUnknown(described.err))
		}
	case deadLetters.before != "":
		waiting := countInQueue(ctx, client, group, func(s *sharestats.Stats) int64 { return s.AwaitingDeadLetter })
		if !waiting.isZero() {
			p.Remove("%s before they reach the dead-letter topic %s", waiting.of("group "+group), deadLetters.before)
		}
		p.Change("group %s skips the records that are rejected or reach the delivery limit", group)
	case limit.isLowered():
		delivered := countInQueue(ctx, client, group, func(s *sharestats.Stats) int64 {
			return s.InFlight + s.AwaitingRedelivery
		})
		if !delivered.isZero() {
			p.Remove("%s, if they have failed %s times", delivered.of("group "+group), limit.after)
		}
	}
	return p, nil
}

var errNoShareStats = errors.New("a leader does not report them")

// countInQueue counts the records of a share group that are in some state. Other groups have none.
func countInQueue(ctx context.Context, client *kgo.Client, group string,
	count func(*sharestats.Stats) int64) recordCount {
	g, err := FindOffsets(ctx, kadm.NewClient(client), group)
	if err != nil || !g.IsShare {
		return recordCount{err: err}
	}
	progress, err := g.ReadProgress(ctx, client)
	if err != nil {
		return recordCount{err: err}
	}
	stats := TotalShareStats(progress)
	if stats == nil {
		return recordCount{err: errNoShareStats}
	}
	return recordCount{n: count(stats)}
}

// PlanRedrive returns what is lost if a share group's dead letters go back to topics; none: to all of its topics.
// In a compacted topic, each of them replaces the newer values of its key.
func PlanRedrive(ctx context.Context, client *kgo.Client, group string, topics []string) (plan.Plan, error) {
	var p plan.Plan
	if len(topics) == 0 {
		g, err := FindOffsets(ctx, kadm.NewClient(client), group)
		if err != nil {
			return p, err
		}
		topics = g.Topics()
	}

	described := describeSynonyms(ctx, client, kmsg.ConfigResourceTypeTopic, topics, []string{cleanupPolicy})
	for _, topic := range topics {
		switch settings := described[topic]; {
		case settings.err != nil:
			p.Remove("newer values of the same keys, if topic %s is compacted, which is unknown (%s)", topic,
				whyUnknown(settings.err))
		case strings.Contains(settings.value(cleanupPolicy), "compact"):
			p.Remove("newer values of the same keys from topic %s, which is compacted", topic)
		}
	}
	return p, nil
}

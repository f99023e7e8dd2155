package console

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"varve/internal/kafkaerr"
)

type groupPage struct {
	Name, State string
	Members     []member
	Topics      []string
	Partitions  []progress
	Pager       pager
	Lag         int64
	History     lagChart
}

type member struct {
	ID, Client, Host string
	Partitions       int
}

func (v *visit) group() error {
	page, err := v.chosenGroup()
	if err != nil {
		return err
	}
	page.Lag = totalLag(page.Partitions)
	page.History = chartOf(v.noteLag(page.Name, page.Lag))
	page.Partitions, page.Pager = paged(v, page.Partitions, rowsPerPage)
	v.findAges(page.Partitions)
	return v.show("group", "groups", page.Name, page)
}

// chosenGroup describes the group that the field name has, with all partitions of its topics. It
// leaves out the topics that the person may not describe.
func (v *visit) chosenGroup() (page groupPage, err error) {
	page.Name = v.r.Form.Get("name")
	if err := v.require(toDescribe, onGroup(page.Name)); err != nil {
		return page, err
	}

	admin := kadm.NewClient(v.client)
	readers, err := v.describeMembers(admin, &page)
	if err != nil {
		return page, err
	}
	offsets, err := admin.FetchOffsets(v.ctx, page.Name)
	if err != nil {
		return page, err
	}

	topics := slices.Collect(maps.Keys(offsets))
	for at := range readers {
		topics = append(topics, at.Topic)
	}
	slices.Sort(topics)
	known, err := v.surveyTopics(slices.Compact(topics))
	if err != nil {
		return page, err
	}

	page.Topics = slices.Sorted(maps.Keys(known))
	page.Partitions = known.progressOf(page.Topics, offsets)
	for i, p := range page.Partitions {
		page.Partitions[i].Member = readers[p.place]
	}
	return page, nil
}

// describeMembers enters the state and the members of a group of either protocol. It returns the
// client id of the member that reads each partition.
func (v *visit) describeMembers(admin *kadm.Client, page *groupPage) (readers map[place]string, err error) {
	readers = map[place]string{}
	add := func(m member, assigned kadm.TopicsSet) {
		assigned.Each(func(topic string, partition int32) {
			readers[place{topic, partition}] = m.Client
			m.Partitions++
		})
		page.Members = append(page.Members, m)
	}

	// Each of the two requests denies that there is a group of the other protocol.
	newer, err := admin.DescribeConsumerGroups(v.ctx, page.Name)
	if g, found := newer[page.Name]; err == nil && found && g.Err == nil {
		page.State = g.State
		for _, m := range g.Members {
			add(member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost}, m.Assignment)
		}
		return readers, nil
	}

	classic, err := admin.DescribeGroups(v.ctx, page.Name)
	if err != nil {
		return nil, err
	}
	g := classic[page.Name]
	if errors.Is(g.Err, kerr.GroupIDNotFound) || g.State == "Dead" {
		return nil, &problem{http.StatusNotFound, fmt.Sprintf("There is no group %q.", kafkaerr.Shorten(page.Name))}
	}

	page.State = g.State
	for _, m := range g.Members {
		assigned := kadm.TopicsSet{}
		if told, isConsumer := m.Assigned.AsConsumer(); isConsumer {
			for _, t := range told.Topics {
				assigned.Add(t.Topic, t.Partitions...)
			}
		}
		add(member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost}, assigned)
	}
	return readers, g.Err
}

// findAges enters how old the next record of each partition is. That needs the right to read it.
func (v *visit) findAges(all []progress) {
	var partitions []partition
	for _, p := range all {
		if p.Lag() > p.Expired() && v.may(toRead, onTopic(p.Topic)) {
			partitions = append(partitions, p.partition)
		}
	}
	local := v.listOffsets(partitions, earliestLocal, false)

	var asking errgroup.Group
	asking.SetLimit(fetchesAtOnce)
	for i, p := range all {
		if p.Lag() == p.Expired() {
			all[i].Age = 0
		}
		localStart := local.at(p.place)
		if localStart == unknown {
			continue
		}
		asking.Go(func() error {
			if p.next() >= localStart {
				all[i].Age = v.ageOnDisk(p)
			} else {
				all[i].Age = v.ageInBucket(p)
				all[i].MayBeMore = all[i].Age != unknown
			}
			return nil
		})
	}
	_ = asking.Wait() // an age that cannot be found stays unknown
}

// ageOnDisk returns how old a group's next record is, or unknown.
func (v *visit) ageOnDisk(p progress) time.Duration {
	got, err := v.fetch(p.partition, p.next(), 1, false)
	if err != nil || len(got.records) == 0 {
		return unknown
	}
	return max(time.Since(got.records[0].Timestamp), 0)
}

// ageInBucket returns how old the newest record is in the segment of a group's next record, or
// unknown. The record's own time would cost a read of the bucket each time the page is renewed.
func (v *visit) ageInBucket(p progress) time.Duration {
	tier := v.console.cfg.Tier
	if tier == nil {
		return unknown
	}

	ctx, cancel := context.WithTimeout(v.ctx, brokerTime)
	defer cancel()
	segments, err := tier.Segments(ctx, p.topicPartition(), p.next(), 1)
	if err != nil || len(segments) == 0 || segments[0].MaxTimestamp < 0 {
		return unknown
	}
	return max(time.Since(time.UnixMilli(segments[0].MaxTimestamp)), 0)
}

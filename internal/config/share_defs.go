package config

import (
	"math"
	"regexp"
	"strconv"
	"strings"
)

const maxShareGroupSize = 1000

// A shareNumber is a group setting with three broker settings: its default, minimum and maximum.
// Each of these has a default and a valid range itself.
type shareNumber struct {
	name          string
	def, min, max bounded
	doc           string
}

// brokerName returns the name of the default, or with the infix "min." or "max." that of a bound.
func (s shareNumber) brokerName(infix string) string {
	return "group.share." + infix + strings.TrimPrefix(s.name, "share.")
}

// shareNumbers are in the order in which Kafka checks them.
var shareNumbers = []shareNumber{
	{ShareHeartbeat, bounded{5000, 1, NoLimit - 1}, bounded{5000, 1, NoLimit - 1}, bounded{15_000, 1, NoLimit},
		"How often members of a share group are told to send heartbeats, in ms."},
	{ShareSession, bounded{45_000, 1, NoLimit}, bounded{45_000, 1, NoLimit}, bounded{60_000, 1, NoLimit},
		"Session timeout of a share group's members, in ms."},
	{ShareLockDuration, bounded{30_000, 1000, 3_600_000}, bounded{15_000, 1000, 30_000},
		bounded{60_000, 30_000, 3_600_000},
		"How long a member may hold a record before it is delivered again, in ms."},
	{ShareDeliveryLimit, bounded{5, 2, 10}, bounded{2, 2, 5}, bounded{10, 5, 25},
		"Max deliveries of a record to a share group."},
	{ShareMaxRecordLocks, bounded{2000, 100, 10_000}, bounded{100, 100, 2000}, bounded{4000, 2000, 10_000},
		"Max records of a partition that are in flight."},
	{ShareAssignmentInterval, bounded{1000, 0, NoLimit}, bounded{0, 0, NoLimit}, bounded{15_000, 0, NoLimit},
		"Least time between two assignments of a share group, in ms."},
}

// shareTable is the broker settings of share groups and dead letters.
func shareTable() []Def {
	number := func(name string, n bounded, doc string) Def {
		d := brokerNumber(name, Int, strconv.FormatInt(n.value, 10), name == "group."+ShareAssignmentInterval,
			n.low, n.high, doc)
		d.adjustable, d.takesPrefix = true, true
		return d
	}
	defs := []Def{
		number("group.share.max.size", bounded{200, 1, maxShareGroupSize}, "Max members of a share group."),
		number("group.share.max.share.sessions", bounded{2000, 1, NoLimit},
			"Max share sessions of a broker; at least group.share.max.size."),
		{Name: "group.share.assignors", Type: List, Default: "simple", Broker: true, takesPrefix: true},
		{Name: DeadLetterPrefix, Type: String, Default: "dlq.", Broker: true, Dynamic: true,
			Doc: "What the names of dead-letter topics must begin with; empty: anything."},
		brokerFlag(DeadLetterAutoCreate, "false", true, "Create a share group's dead-letter topic if it is missing."),
	}
	for _, s := range shareNumbers {
		defs = append(defs, number(s.brokerName(""), s.def, s.doc),
			number(s.brokerName("min."), s.min, "Lowest "+s.name+" that a group may have."),
			number(s.brokerName("max."), s.max, "Highest "+s.name+" that a group may have."))
	}
	return defs
}

// shareGroupTable is the settings that a share group may have of its own.
func shareGroupTable() []Def {
	defs := []Def{
		{Name: ShareAutoOffsetReset, Type: String, Default: "latest", Check: checkOffsetReset,
			Doc: "Where a share group begins in a topic that is new to it: latest, earliest, or by_duration: " +
				"and an ISO 8601 duration, such as by_duration:P7D."},
		{Name: ShareIsolationLevel, Type: String, Default: "read_uncommitted",
			Check: oneOf(ShareIsolationLevel, false, "read_committed", "read_uncommitted"),
			Doc:   "read_committed delivers no records of open or aborted transactions."},
		brokerFlag(ShareRenewEnable, "true", true, "Whether members may renew the locks of their records."),
		brokerFlag(ShareRecordLimit, "false", true,
			"Whether members get no more records than they ask for, even if their fetches allow whole batches."),
		brokerNumber(ShareRetryBackoff, Int, "0", true, 0, math.MaxInt32,
			"How long a record waits for its second delivery, in ms. The wait doubles for each later one."),
		brokerNumber(ShareMaxRetryBackoff, Int, strconv.FormatInt(defaultMaxRetryBackoff.Milliseconds(), 10), true,
			0, math.MaxInt32, "Up to what "+ShareRetryBackoff+" doubles, in ms."),
		{Name: DeadLetterTopic, Type: String, Check: checkDeadLetterTopic,
			Doc: "The topic for records that are rejected or reach the delivery limit; empty: they are skipped."},
		brokerFlag(DeadLetterCopyRecord, "false", true, "Whether dead letters have the record's key and value."),
	}
	for _, s := range shareNumbers {
		defs = append(defs, brokerNumber(s.name, Int, strconv.FormatInt(s.def.value, 10), true, s.def.low, NoLimit,
			s.doc))
	}
	return defs
}

// shareTopicTable is what a topic has for share groups.
func shareTopicTable() []Def {
	return []Def{
		topicFlag(TopicDeadLetters, "", "false", "Whether share groups may write their dead letters to this topic."),
		topicFlag(RetainUnfinished, "", "false",
			"Whether retention keeps the records that a share group has not finished. Needs feature level 4."),
	}
}

var topicNameOrEmpty = regexp.MustCompile(`^[a-zA-Z0-9._-]{0,249}$`)

func checkDeadLetterTopic(name string) error {
	switch {
	case strings.HasPrefix(name, "__"):
		return &InvalidValueError{DeadLetterTopic, name, "DLQ topic name must not start with '__'"}
	case name == "." || name == ".." || !topicNameOrEmpty.MatchString(name):
		return &InvalidValueError{DeadLetterTopic, name,
			"Not a topic name: use up to 249 ASCII letters, digits, '.', '_' and '-'"}
	}
	return nil
}

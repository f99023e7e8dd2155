package config

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// The settings of share groups that a group may have of its own.
const (
	ShareHeartbeat          = "share.heartbeat.interval.ms"
	ShareSession            = "share.session.timeout.ms"
	ShareLockDuration       = "share.record.lock.duration.ms"
	ShareDeliveryLimit      = "share.delivery.count.limit"
	ShareMaxRecordLocks     = "share.partition.max.record.locks"
	ShareAssignmentInterval = "share.assignment.interval.ms"
	ShareAutoOffsetReset    = "share.auto.offset.reset"
	ShareIsolationLevel     = "share.isolation.level"
	ShareRenewEnable        = "share.renew.acknowledge.enable"
	ShareRetryBackoff       = "varve.share.retry.backoff.ms"
	ShareMaxRetryBackoff    = "varve.share.retry.backoff.max.ms"
	ShareRecordLimit        = "varve.share.record.limit.enable"
	DeadLetterTopic         = "errors.deadletterqueue.topic.name"
	DeadLetterCopyRecord    = "errors.deadletterqueue.copy.record.enable"
)

// IsShareSetting reports whether a group setting applies to share groups.
func IsShareSetting(name string) bool {
	return strings.HasPrefix(strings.TrimPrefix(name, "varve."), "share.") ||
		strings.HasPrefix(name, "errors.deadletterqueue.")
}

// RetainUnfinished is the topic setting by which retention waits for share groups.
const RetainUnfinished = "varve.share.retain.unfinished"

const defaultMaxRetryBackoff = 15 * time.Minute

// The dead-letter settings of topics and brokers (KIP-1191).
const (
	TopicDeadLetters     = "errors.deadletterqueue.group.enable"
	DeadLetterPrefix     = "errors.deadletterqueue.topic.name.prefix"
	DeadLetterAutoCreate = "errors.deadletterqueue.auto.create.topics.enable"
)

// ShareGroup is the effective configuration of one share group. It is comparable.
type ShareGroup struct {
	SessionTimeout     time.Duration
	HeartbeatInterval  time.Duration
	AssignmentInterval time.Duration // the least time between two assignments
	MaxSize            int           // members

	LockDuration   time.Duration
	DeliveryLimit  int16
	MaxRecordLocks int // per partition
	OffsetReset    OffsetReset
	ReadCommitted  bool
	RenewEnabled   bool
	RecordLimit    bool // no fetch is rounded up to whole batches

	RetryBackoff, MaxRetryBackoff time.Duration

	DeadLetter DeadLetter
}

// DeadLetter says where a share group's rejected and exhausted records go.
type DeadLetter struct {
	Topic      string // empty: the group has no dead letters
	CopyRecord bool   // key and value are copied
	Prefix     string // the cluster's: Topic must begin with it
	AutoCreate bool   // the cluster's: a missing Topic is created
}

// bounded is the broker's default for a number that a group may set, and the group's bounds.
type bounded struct{ value, low, high int64 }

// shareSettings is what a Broker has parsed for share groups.
type shareSettings struct {
	numbers    map[string]bounded // by the name of the group's setting
	maxSize    int
	deadLetter DeadLetter
	adjusted   map[string]string // the values in force of broker settings that are out of bounds
	notes      []string          // one for each of adjusted
}

// ShareGroup resolves the configuration of a group with the overrides image.GroupConfigs[id]. It
// is cheap enough for each request. Overrides are kept within the bounds, which may have changed
// since they were set.
func (b *Broker) ShareGroup(overrides map[string]string) ShareGroup {
	number := func(name string) int64 {
		n := b.share.numbers[name]
		return max(n.low, min(b.shareNumber(overrides, name), n.high))
	}
	g := ShareGroup{
		SessionTimeout:     Milliseconds(number(ShareSession)),
		HeartbeatInterval:  Milliseconds(number(ShareHeartbeat)),
		AssignmentInterval: Milliseconds(number(ShareAssignmentInterval)),
		MaxSize:            b.share.maxSize,
		LockDuration:       Milliseconds(number(ShareLockDuration)),
		DeliveryLimit:      int16(number(ShareDeliveryLimit)),
		MaxRecordLocks:     int(number(ShareMaxRecordLocks)),
		ReadCommitted:      overrides[ShareIsolationLevel] == "read_committed",
		RenewEnabled:       overrides[ShareRenewEnable] != "false",
		RecordLimit:        overrides[ShareRecordLimit] == "true",
		RetryBackoff:       groupTime(overrides, ShareRetryBackoff, 0),
		MaxRetryBackoff:    groupTime(overrides, ShareMaxRetryBackoff, defaultMaxRetryBackoff),
		DeadLetter:         b.share.deadLetter,
	}
	if g.HeartbeatInterval >= g.SessionTimeout {
		g.HeartbeatInterval = g.SessionTimeout / 2
	}
	g.OffsetReset, _ = parseOffsetReset(overrides[ShareAutoOffsetReset])
	g.DeadLetter.Topic = overrides[DeadLetterTopic]
	g.DeadLetter.CopyRecord = overrides[DeadLetterCopyRecord] == "true"
	return g
}

// shareNumber returns a group's own value of a setting, or the broker's default.
func (b *Broker) shareNumber(overrides map[string]string, name string) int64 {
	if text, set := overrides[name]; set {
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return n
		}
	}
	return b.share.numbers[name].value
}

// checkShareGroup checks a group's numbers against the broker's bounds and each other.
func (b *Broker) checkShareGroup(overrides map[string]string) error {
	for _, s := range shareNumbers {
		if err := b.checkShareBounds(s, s.name, b.shareNumber(overrides, s.name)); err != nil {
			return err
		}
	}
	if b.shareNumber(overrides, ShareSession) <= b.shareNumber(overrides, ShareHeartbeat) {
		return fmt.Errorf("%s must be greater than %s", ShareSession, ShareHeartbeat)
	}
	return nil
}

// CheckShareDefault refuses a new value of a broker setting that is outside the bounds for groups.
func (b *Broker) CheckShareDefault(name, value string) error {
	for _, s := range shareNumbers {
		if n, err := strconv.ParseInt(value, 10, 64); err == nil && name == s.brokerName("") {
			return b.checkShareBounds(s, name, n)
		}
	}
	return nil
}

func (b *Broker) checkShareBounds(s shareNumber, name string, n int64) error {
	switch bounds := b.share.numbers[s.name]; {
	case n < bounds.low:
		return fmt.Errorf("%s must be greater than or equal to %s", name, s.brokerName("min."))
	case n > bounds.high:
		return fmt.Errorf("%s must be less than or equal to %s", name, s.brokerName("max."))
	}
	return nil
}

// parseShare fills the settings of share groups. Where Kafka would not start, the nearest valid
// value counts and Notes says so: brokers without share groups started with any number.
func (b *Broker) parseShare(text func(name string) string, number func(name string) int64) {
	b.share = shareSettings{numbers: map[string]bounded{}, adjusted: map[string]string{}}
	within := func(name string, low, high int64) int64 {
		given := number(name)
		n := max(low, min(given, high))
		if n != given {
			b.share.adjusted[name] = strconv.FormatInt(n, 10)
			b.share.notes = append(b.share.notes, fmt.Sprintf("%s=%d has no effect: with the other group.share "+
				"settings it must be from %d to %d, so %d is used", name, given, low, high, n))
		}
		return n
	}

	for _, s := range shareNumbers {
		var n bounded
		var floor int64
		if s.name == ShareSession {
			floor = b.share.numbers[ShareHeartbeat].value + 1
		}
		n.low = within(s.brokerName("min."), s.min.low, s.min.high)
		n.high = within(s.brokerName("max."), max(s.max.low, n.low, floor), s.max.high)
		n.value = within(s.brokerName(""), max(n.low, floor), min(n.high, s.def.high))
		b.share.numbers[s.name] = n
	}
	b.share.maxSize = int(within("group.share.max.size", 1, maxShareGroupSize))
	b.ShareMaxSessions = int(within("group.share.max.share.sessions", int64(b.share.maxSize), NoLimit))
	b.share.deadLetter = DeadLetter{Prefix: text(DeadLetterPrefix), AutoCreate: text(DeadLetterAutoCreate) == "true"}
}

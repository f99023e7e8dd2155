package deadletter

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/internal/share/sharestate"
	"varve/metadata"
)

// The reasons of failures, which label their metric.
const (
	misconfigured = "misconfigured"
	tooLarge      = "too_large"
	unavailable   = "unavailable"
	unreadable    = "unreadable"
)

// headerRoom is more bytes than a dead letter adds to its record, besides the group's id.
const headerRoom = 1024

type writeError struct{ reason, cause, remedy string }

func (e *writeError) Error() string { return e.cause + ": " + e.remedy }

// A destination is the partition that gets the dead letters of a share partition.
type destination struct {
	metadata.TopicPartition
	name     string
	maxBytes int // of a batch
}

// findDestination checks the group's dead-letter topic, and creates it if it may.
func (w *Writer) findDestination(ctx context.Context, key sharestate.Key, source *metadata.Topic,
	s config.DeadLetter) (destination, error) {
	refuse := func(cause, remedy string) (destination, error) {
		return destination{}, &writeError{misconfigured, "dead-letter topic " + s.Topic + " " + cause, remedy}
	}
	const rename = "change the group's " + config.DeadLetterTopic
	switch {
	case s.Topic == source.Name:
		return refuse("is read by the group itself, so its records would loop", rename)
	case strings.HasPrefix(s.Topic, "__"):
		return refuse("has the name of an internal topic", rename)
	case !strings.HasPrefix(s.Topic, s.Prefix):
		return refuse(fmt.Sprintf("does not begin with %q", s.Prefix),
			rename+", or the cluster's "+config.DeadLetterPrefix)
	}

	create := "run varve topic create " + s.Topic + " -c " + config.TopicDeadLetters + "=true"
	if s.AutoCreate && w.cfg.Image().ByName[s.Topic] == nil {
		maxBytes := int64(w.cfg.Broker().Topic(source.Configs).MaxMessageBytes) + int64(headerRoom+len(key.Group))
		err := w.cfg.Producer.CreateTopic(ctx, s.Topic, -1, map[string]string{config.TopicDeadLetters: "true",
			"cleanup.policy": "delete", "max.message.bytes": strconv.FormatInt(min(maxBytes, math.MaxInt32), 10)})
		if err != nil {
			return refuse(fmt.Sprintf("was not created (%v)", err), create)
		}
	}
	topic := w.cfg.Image().ByName[s.Topic]
	if topic == nil {
		return refuse("does not exist", create)
	}

	cfg := w.cfg.Broker().Topic(topic.Configs)
	switch {
	case mirrorstate.State(cfg.MirrorState).IsReadOnly():
		return refuse("is a read-only mirror", "choose another topic")
	case !cfg.DeadLetters:
		return refuse("does not accept dead letters", "set "+config.TopicDeadLetters+"=true on it")
	case cfg.CleanupCompact:
		return refuse("is compacted, which would discard dead letters", "set cleanup.policy=delete on it")
	}
	partition := topic.Partitions[int(key.Partition)%len(topic.Partitions)]
	return destination{partition.TopicPartition, s.Topic, int(min(int64(cfg.MaxMessageBytes), cfg.SegmentBytes))}, nil
}

// explain adds the remedy to an error of Produce.
func (d destination) explain(err error) error {
	remedy := "the broker retries; if this lasts, run varve cluster health"
	switch {
	case errors.Is(err, kerr.NotEnoughReplicas), errors.Is(err, kerr.NotEnoughReplicasAfterAppend):
		remedy = "bring its replicas back in sync, or lower its min.insync.replicas"
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		remedy = "allow the brokers' principal CLUSTER_ACTION on the cluster"
	case errors.Is(err, kerr.InvalidTimestamp):
		remedy = "set message.timestamp.type=LogAppendTime on it"
	}
	return &writeError{unavailable,
		fmt.Sprintf("partition %d of dead-letter topic %s cannot be written (%v)", d.Partition, d.name, err), remedy}
}

// explainSize returns the error of a dead letter of size bytes, which does not fit.
func (d destination) explainSize(offset int64, size int) error {
	return &writeError{tooLarge,
		fmt.Sprintf("the dead letter of offset %d is too large for topic %s", offset, d.name),
		fmt.Sprintf("give that topic a max.message.bytes and segment.bytes of at least %d, or set the group's %s=false",
			size, config.DeadLetterCopyRecord)}
}

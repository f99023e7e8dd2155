package server

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/config"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// checkCordoned checks a change of cordoned.log.dirs for id, which is this broker or NoBroker.
func (s *Server) checkCordoned(id metadata.BrokerID, current, next map[string]string) error {
	value, set := next[config.CordonedLogDirs]
	if old, was := current[config.CordonedLogDirs]; !set || was && old == value {
		return nil
	}
	if id == metadata.NoBroker {
		return kafkaerr.New(kerr.InvalidRequest, "Cannot update these configs at default cluster level, broker id "+
			"must be specified: [%s]", config.CordonedLogDirs)
	}
	if err := s.cfg.Broker().CheckCordoned(value); err != nil {
		return kafkaerr.New(kerr.InvalidRequest, "%w", err)
	}
	return nil
}

// checkAccepting fails with INVALID_REPLICATION_FACTOR unless enough brokers accept new replicas,
// and one of them is live.
func checkAccepting(im *metadata.Image, replicas int) error {
	accepting, live, draining := 0, false, ""
	for id, b := range im.Brokers {
		if b.AcceptsReplicas() {
			accepting++
			live = live || im.Live(id)
		}
		if b.Draining {
			draining = " Draining brokers do not count."
		}
	}

	switch {
	case !live:
		return kafkaerr.New(kerr.InvalidReplicationFactor,
			"All brokers are currently fenced, or have all their log directories cordoned.%s", draining)
	case replicas > accepting:
		return kafkaerr.New(kerr.InvalidReplicationFactor, "The target replication factor of %d cannot be reached "+
			"because only %d broker(s) are registered or some brokers have all their log directories cordoned.%s",
			replicas, accepting, draining)
	}
	return nil
}

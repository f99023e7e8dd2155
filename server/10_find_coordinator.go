package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/internal/config/feature"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

var _ = register(api{key: kmsg.FindCoordinator, asks: true, min: 0, max: 6,
	needs: rights{{toDescribe, onGroup}, {toDescribe, onTransactionalID}}, handle: handleFindCoordinator})

// Types of coordinator keys.
const (
	groupKey       = 0
	transactionKey = 1
	shareKey       = 2
)

// coordinatorKeysVersion is the first version of FindCoordinator that asks for several keys
// (KIP-699).
const coordinatorKeysVersion = 4

// errAskAnother has a client ask the next broker. If this one named itself, the client would be
// refused there, and come back after longer and longer pauses.
var errAskAnother = kafkaerr.New(kerr.CoordinatorNotAvailable,
	"This broker is cut off from the metadata database, and another one has taken its place. Ask another broker.")

func handleFindCoordinator(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.FindCoordinatorRequest)
	keys := req.CoordinatorKeys
	if req.Version < coordinatorKeysVersion {
		keys = []string{req.CoordinatorKey}
	}

	resp := kmsg.NewPtrFindCoordinatorResponse()
	im := s.cfg.Image()
	for _, key := range keys {
		resp.Coordinators = append(resp.Coordinators, s.findCoordinator(im, r, key))
	}
	if req.Version < coordinatorKeysVersion {
		moveCoordinator(resp)
	}
	return answer(resp)
}

// moveCoordinator puts the one coordinator of an answer where versions before batches of keys have
// it.
func moveCoordinator(resp *kmsg.FindCoordinatorResponse) {
	c := resp.Coordinators[0]
	resp.Coordinators = nil
	resp.NodeID = c.NodeID
	resp.Host = c.Host
	resp.Port = c.Port
	resp.ErrorCode = c.ErrorCode
	resp.ErrorMessage = c.ErrorMessage
	if c.ErrorCode == 0 {
		resp.ErrorMessage = new("NONE") // as Kafka
	}
}

// findCoordinator answers for one key from the image, without asking Postgres.
func (s *Server) findCoordinator(im *metadata.Image, r *request, key string) kmsg.FindCoordinatorResponseCoordinator {
	keyType := r.Request.(*kmsg.FindCoordinatorRequest).CoordinatorType
	c := kmsg.NewFindCoordinatorResponseCoordinator()
	c.Key = key
	c.NodeID = -1
	c.Port = -1
	c.ErrorMessage = new("")

	at, id, err := coordinatorOf(im, r.listener, keyType, key)
	if err == nil && keyType == transactionKey {
		err = s.refuseDuringUpgrade(im)
	}

	// A replaced broker cannot renew its image, so the image may name it for a shard that another
	// broker owns by now.
	if err == nil && id == s.cfg.Self && s.cfg.Replaced != nil && s.cfg.Replaced() {
		err = errAskAnother
	}

	// A missing right replaces any error from above: the client must not learn whether there is a
	// coordinator.
	switch {
	case keyType == groupKey && !s.enforce(r, toDescribe, aGroup(key)):
		err = forbid(r, toDescribe, aGroup(key))
	case keyType == transactionKey && !s.enforce(r, toDescribe, aTransactionalID(key)):
		err = forbid(r, toDescribe, aTransactionalID(key))
	}
	if err != nil {
		c.ErrorCode = s.code(err)
		if keyType != shareKey {
			c.ErrorMessage = explain(err)
		}
		return c
	}

	c.NodeID = int32(id)
	c.Host = at.Host
	c.Port = at.Port
	return c
}

// refuseDuringUpgrade returns COORDINATOR_NOT_AVAILABLE until the cluster has the feature level of
// transactions: they could not end in partitions that an older broker leads. Clients ask again
// until then. The log tells it once.
func (s *Server) refuseDuringUpgrade(im *metadata.Image) error {
	err := im.CheckLevelOfLive(feature.Transactions)
	if err == nil {
		return nil
	}

	s.upgradeTold.Do(func() {
		s.log.Warn("transactions wait for the upgrade", "error", err,
			"hint", "their producers go on when all brokers are upgraded, and the feature level is raised")
	})
	return kafkaerr.New(kerr.CoordinatorNotAvailable, "Transactions wait for an upgrade: %v.", err)
}

// coordinatorOf returns the live broker that coordinates a key, and where clients of a listener
// reach it, else COORDINATOR_NOT_AVAILABLE. Groups and transactional ids share their shards.
func coordinatorOf(im *metadata.Image, listener string, keyType int8, key string) (at metadata.Endpoint,
	id metadata.BrokerID, err error) {
	switch keyType {
	case groupKey, transactionKey:
		shard := int(coordinator.ShardOf(key))
		if shard >= len(im.GroupShards) {
			return at, id, kerr.CoordinatorNotAvailable
		}

		// While the owner of a shard is gone, clients ask again until another broker has taken
		// the shard over.
		owner := im.GroupShards[shard].Owner
		at, found := im.Endpoint(owner, listener)
		if !found || !im.Live(owner) {
			return at, id, kerr.CoordinatorNotAvailable
		}
		return at, owner, nil
	case shareKey:
		return at, id, kerr.InvalidRequest
	}
	return at, id, kafkaerr.New(kerr.InvalidRequest, "There is no coordinator of type %d", keyType)
}

package server

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

var _ = register(api{key: kmsg.AlterReplicaLogDirs, min: 1, max: 2, needs: rights{{toAlter, onCluster}},
	refuse: refuseAlterReplicaLogDirs, handle: handleAlterReplicaLogDirs})

// handleAlterReplicaLogDirs has replicas of this broker moved between its log directories
// (KIP-113). An answer without an error says that the move has begun, or that the replica is there
// already.
func handleAlterReplicaLogDirs(_ context.Context, s *Server, r *request) reply {
	im := s.cfg.Image()
	return answer(answerLogDirs(r.Request, func(dir, topic string, partition int32) int16 {
		return s.code(s.moveReplica(im, dir, topic, partition))
	}))
}

func refuseAlterReplicaLogDirs(req kmsg.Request, err *kafkaerr.Error) kmsg.Response {
	return answerLogDirs(req, func(string, string, int32) int16 { return err.Code.Code })
}

// answerLogDirs answers with a code for each replica of a request.
func answerLogDirs(req kmsg.Request, codeOf func(dir, topic string, partition int32) int16) kmsg.Response {
	resp := kmsg.NewPtrAlterReplicaLogDirsResponse()
	for _, d := range req.(*kmsg.AlterReplicaLogDirsRequest).Dirs {
		for _, t := range d.Topics {
			rt := kmsg.NewAlterReplicaLogDirsResponseTopic()
			rt.Topic = t.Topic

			for _, partition := range t.Partitions {
				rp := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
				rp.Partition = partition
				rp.ErrorCode = codeOf(d.Dir, t.Topic, partition)
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
		}
	}
	return resp
}

// moveReplica begins one move to the directory at path. REPLICA_NOT_AVAILABLE: there is no replica
// yet, and clients ask again. The answer has no room for a sentence, so the log gets it.
func (s *Server) moveReplica(im *metadata.Image, path, topic string, partition int32) error {
	dir, err := s.logDir(path)
	if err != nil {
		return err
	}
	if s.cfg.Broker().IsCordoned(path) { // as in Kafka, also for a replica that is there already
		return kerr.InvalidReplicaAssignment
	}

	tp, err := findPartition(im, topic, partition)
	if err != nil {
		return err
	}

	// A replica that has no log yet is no failure: the client asks again.
	err = s.cfg.Partitions.Move(tp, dir)
	if err != nil && !errors.Is(err, kerr.ReplicaNotAvailable) {
		s.log.Warn("log cannot be moved to another log directory", "topic", topic, "partition", partition,
			"to", path, "error", err, "hint", "the replica stays where it is, and works")
	}
	return err
}

// logDir finds a log directory of this broker that works. LOG_DIR_NOT_FOUND, KAFKA_STORAGE_ERROR.
func (s *Server) logDir(path string) (*commitlog.Dir, error) {
	for _, d := range s.cfg.Dirs {
		if d.Path() == path {
			if d.Failure() != nil {
				return nil, kerr.KafkaStorageError
			}
			return d, nil
		}
	}

	if slices.Contains(s.cfg.Broker().LogDirs, path) { // left out when the broker started
		return nil, kerr.KafkaStorageError
	}
	return nil, kerr.LogDirNotFound
}

package server

import (
	"context"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
)

// Every broker may become the controller, from its registration on. So there is no quorum whose
// members could be changed, as with a Kafka whose kraft.version is 0.
var (
	_ = register(api{key: kmsg.AddRaftVoter, min: 0, max: 1, needs: rights{{toAlter, onCluster}}, lacks: quorumChanges,
		handle: handleAddRaftVoter})
	_ = register(api{key: kmsg.RemoveRaftVoter, min: 0, max: 0, needs: rights{{toAlter, onCluster}},
		lacks: quorumChanges, handle: handleRemoveRaftVoter})
)

const quorumChanges = "quorum of controllers"

func handleAddRaftVoter(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.AddRaftVoterRequest)
	err := s.checkVoter(req.ClusterID, req.VoterID, req.VoterDirectoryID, "Add")
	if err == nil {
		err = kafkaerr.New(kerr.UnsupportedVersion,
			"Varve has no quorum to add a controller to: each broker that is started may become the controller.")
	}
	return answer(refuseWhole(req, err))
}

func handleRemoveRaftVoter(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.RemoveRaftVoterRequest)
	err := s.checkVoter(req.ClusterID, req.VoterID, req.VoterDirectoryID, "Remove")
	if err == nil {
		err = kafkaerr.New(kerr.UnsupportedVersion,
			"Varve has no quorum to remove a controller from: unregister the broker instead.")
	}
	return answer(refuseWhole(req, err))
}

// checkVoter refuses what no Kafka could do, in its words: a request for another cluster, or
// without a voter (KafkaRaftClient).
func (s *Server) checkVoter(cluster *string, voter int32, directory uuid.UUID, verb string) *kafkaerr.Error {
	own := clusterID(s.cfg.Image().ClusterID)
	switch {
	case cluster != nil && *cluster != own:
		return kafkaerr.New(kerr.InconsistentClusterID, "The given id %q doesn't match the cluster id %q", *cluster,
			own)
	case voter < 0 || directory == uuid.Nil:
		return kafkaerr.New(kerr.InvalidRequest, "%s voter request didn't include a valid voter", verb)
	}
	return nil
}

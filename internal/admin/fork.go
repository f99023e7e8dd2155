package admin

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin/fork"
	"varve/internal/admin/newtopic"
	"varve/internal/client/kafkaops"
	"varve/metadata"
)

// Fork makes a topic that has the records of another one up to a moment. It waits for the uploads
// of these records. After a failure the new topic is there whole, or not at all.
func (s *Service) Fork(ctx context.Context, who Caller, req fork.Request,
	progress Progress) ([]newtopic.Range, error) {
	if err := CheckNames(req.As); err != nil {
		return nil, err
	}
	if err := req.Validate(); err != nil {
		return nil, err
	}

	// The fork gets the records and the settings of the original.
	if err := requireOnTopic(who, req.Topic, kmsg.ACLOperationRead, kmsg.ACLOperationDescribeConfigs); err != nil {
		return nil, err
	}
	if err := requireToFill(who, req.As); err != nil {
		return nil, err
	}

	ranges, err := fork.Run(ctx, fork.Config{
		Store:      s.Store,
		Broker:     s.Config,
		Out:        progress.Lines(),
		OpenBucket: s.OwnBucket,
		Connect: func(im *metadata.Image) (kafkaops.Leaders, func()) {
			// Not s.Ask: a fetch needs a connection, and would hold up other requests on a shared one.
			ask, end := askAsBroker(s.Config, im)
			return kafkaops.PeerLeaders(ask), end
		},
		Index: NewIndex(func(ctx context.Context, req CandidatesRequest) (*CandidatesPage, error) {
			return s.Candidates(ctx, who, req, nil)
		}),
		AuthorizeRemoved: sync.OnceValue(func() error { return requireToUndo(who, req.Topic) }),
	}, req)
	if !req.DryRun {
		s.reportLostObject(ctx, err)
		who.Audit(kmsg.ACLOperationCreate, TopicResource(req.As), "a fork of "+req.Topic, err)
	}
	return ranges, err
}

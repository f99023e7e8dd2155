package server

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/cluster/offsetsfeed"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/metadata"
)

// allButOne denies one operation.
type allButOne struct {
	everythingAllowed
	denied kmsg.ACLOperation
}

func (a allButOne) Allows(_ Principal, _ string, operation kmsg.ACLOperation, _ Resource) bool {
	return operation != a.denied
}

func TestWhoCreatesTheOffsetsTopic(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		denied         kmsg.ACLOperation
		level          feature.Level
		taken, created bool
	}{
		"a reader":             {denied: toCreate, level: feature.Newest, created: true},
		"no reader":            {denied: toRead, level: feature.Newest},
		"beside an old broker": {level: feature.Transactions},
		"a user's topic":       {level: feature.Newest, taken: true},
	} {
		im, b := imageOf(), newBroker(t, nil)
		im.Brokers[1].MaxFeatureLevel = c.level
		if c.taken {
			addTopic(im, metadata.OffsetsTopic, metadata.GroupShards, 1)
		}
		s, _ := startServer(t, Config{Image: func() *metadata.Image { return im },
			Broker: func() *config.Broker { return b }, Authorizer: allButOne{denied: c.denied},
			OffsetsFeed: offsetsfeed.New(offsetsfeed.Config{})})
		resp, missing := s.describeMetadata(localRequest(metadataOf(metadata.OffsetsTopic)))
		if len(missing) > 0 != c.created || resp.Topics[0].IsInternal {
			t.Errorf("%s: creates %q, internal: %t", name, missing, resp.Topics[0].IsInternal)
		}
	}
}

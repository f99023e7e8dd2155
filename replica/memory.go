package replica

import (
	"varve/internal/base/memory"
	"varve/internal/config"
)

// The memory budget shrinks a response to a follower to no less than minFetched, and no setting raises it beyond
// mostFetched.
const minFetched, mostFetched = 1 << 20, 128 << 20

// maxFetchBytes returns the size of the responses that a follower asks for, in a cluster of so many brokers. Each
// fetcher holds two.
func maxFetchBytes(cfg *config.Broker, budget *memory.Budget, brokers int) int32 {
	limit := int64(mostFetched)
	if _, set := cfg.Value("replica.fetch.response.max.bytes"); !set && budget.FollowerBytes > 0 {
		fetchers := max(int64(brokers-1)*int64(cfg.NumReplicaFetchers), 1)
		limit = max(budget.FollowerBytes/(2*fetchers), minFetched)
	}
	return int32(min(int64(cfg.ReplicaFetchResponseMaxBytes), limit))
}

package historycheck

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// metadataMinAge is how often a client asks at most who leads.
const metadataMinAge = 50 * time.Millisecond

// newFollower returns a client that soon gives up a leader that is silent, and looks for the next
// one at once: what is measured is the cluster, not the client. addr is that of any brokers,
// comma-separated.
func newFollower(addr string, options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(followers(addr, options...)...)
}

// coordinatorPatience is how long a transactional client waits for an answer of a coordinator. That
// takes some round trips to a Postgres that may be slow.
const coordinatorPatience = 5 * time.Second

// followers are the options of newFollower, with others.
func followers(addr string, options ...kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{
		kgo.SeedBrokers(strings.Split(addr, ",")...),
		kgo.MetadataMinAge(metadataMinAge),
		kgo.DialTimeout(2 * time.Second),
		kgo.ProduceRequestTimeout(3 * time.Second),
		kgo.RequestTimeoutOverhead(2 * time.Second),
		kgo.UnknownTopicRetries(-1),

		// A proxy in front of a dead broker takes a connection and closes it. That is no reason to
		// give anything up.
		kgo.AlwaysRetryEOF(),
	}, options...)
}

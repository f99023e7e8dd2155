package kafkaops

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// TestACommandWaitsForANewLeader: a leader that does not know its log's end yet is asked again, but
// not for ever. Other errors come back at once.
func TestACommandWaitsForANewLeader(t *testing.T) {
	for name, c := range map[string]struct {
		refusal, want error
		lasts, takes  time.Duration
	}{
		"followers fetch": {kerr.OffsetNotAvailable, nil, time.Second, time.Second},
		"they never do":   {kerr.OffsetNotAvailable, kerr.OffsetNotAvailable, time.Hour, newLeaderTimeout},
		"no right":        {kerr.TopicAuthorizationFailed, kerr.TopicAuthorizationFailed, time.Second, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			offsets, _ := ListWithRetry(t.Context(), func(context.Context, ...string) (kadm.ListedOffsets, error) {
				var second kadm.ListedOffset
				if time.Since(began) < c.lasts {
					second.Err = c.refusal
				}
				return kadm.ListedOffsets{"flights": {0: {}, 1: second}}, nil
			})

			took := time.Since(began)
			if !errors.Is(offsets.Error(), c.want) || took < c.takes || took > c.takes+newLeaderPause {
				t.Errorf("%s: %v after %s", name, offsets.Error(), took)
			}
		})
	}
}

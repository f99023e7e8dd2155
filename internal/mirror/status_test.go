package mirror

import (
	"testing"
	"time"

	"varve/internal/cluster/mirrorstate"
	"varve/metadata"
)

// VarveMirrorBehind fires when the lag exceeds the headroom.
func TestAStoppedCopyFallsBehind(t *testing.T) {
	t.Parallel()
	now := time.Unix(1e9, 0)
	stopped := now.Add(-40 * time.Minute)
	checkpoints := mirrorstate.Checkpoints{{}: {Seen: stopped, CaughtUp: stopped}}

	for _, state := range []mirrorstate.State{mirrorstate.Diverged, mirrorstate.Stopping, mirrorstate.FailingOver} {
		topic := &mirrorstate.Topic{Topic: &metadata.Topic{Partitions: []*metadata.Partition{{}}}, State: state,
			Origin: mirrorstate.Origin{RetentionMs: time.Hour.Milliseconds(), RetentionBytes: -1, TombstonesMs: -1}}
		s := statusOf(topic, checkpoints, now)
		if Seconds(s.LagSeconds) != "40m0s" || Seconds(s.HeadroomSeconds) != "20m0s" ||
			s.Lag != nil || s.Problem == "" {
			t.Errorf("%s: %+v", state, s)
		}
	}
}

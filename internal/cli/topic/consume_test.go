package topic

import (
	"context"
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestGroupsGoOn: a reader in a group outlives a broker that goes and comes back, and stops when it
// may not read.
func TestGroupsGoOn(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]bool{
		context.DeadlineExceeded:                                 true,
		&kgo.ErrGroupSession{Err: io.EOF}:                        true,
		&kgo.ErrGroupSession{Err: kerr.NotCoordinator}:           true,
		&kgo.ErrGroupSession{Err: kerr.UnknownMemberID}:          true,
		&kgo.ErrGroupSession{Err: kerr.GroupAuthorizationFailed}: false,
		kerr.TopicAuthorizationFailed:                            false,
	} {
		if isTransient(err) != want {
			t.Errorf("%v: want %v", err, want)
		}
	}
}

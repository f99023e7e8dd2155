package kafkaops

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestLockNeedsEveryBroker(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]struct {
		fenced  bool
		err     error // of broker 1
		changed bool  // broker 0
	}{
		"broker 1: it is down":           {fenced: true, changed: true},
		"broker 1: the broker's release": {err: errNoLocks, changed: true},
		"POLICY_VIOLATION":               {err: kerr.PolicyViolation},
	} {
		changed := false
		brokers := []kmsg.DescribeClusterResponseBroker{{}, {NodeID: 1, IsFenced: c.fenced}}
		err := setLockOn(brokers, func(id int32, validateOnly bool) error {
			if id == 1 {
				return c.err
			}
			changed = !validateOnly
			return nil
		})
		if err == nil || !strings.Contains(err.Error(), want) || changed != c.changed {
			t.Errorf("%v, changed %v; want %s", err, changed, want)
		}
	}
}

package kafkaops

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestTimeOrderWithoutRecords: what neither the index nor a fetch decides is not reported as in order.
func TestTimeOrderWithoutRecords(t *testing.T) {
	t.Parallel()
	leaders := Retrying(RequestFunc(func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
		if req.Key() == kmsg.Fetch.Int16() {
			return nil, kerr.TopicAuthorizationFailed
		}
		return listResponse(100, 0), nil
	}))
	cuts := []Cut{{PartitionInfo: PartitionInfo{PartitionName: PartitionName{Topic: "orders"}}, Offset: 10}}
	for want, older := range map[string][]int64{"": {5}, "note": {10}, "warning": {10, 50}} {
		lines := CheckTimeOrder(t.Context(), leaders, pagedIndex(older), time.Now(), cuts).Warnings("")
		if got, _, _ := strings.Cut(strings.Join(lines, ""), ":"); got != want {
			t.Errorf("candidates %v: %q, want %q", older, lines, want)
		}
	}
}

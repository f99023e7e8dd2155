package server

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
	"varve/quota"
)

// withTimeQuota returns an image by which everybody has a request_percentage.
func withTimeQuota(percent float64) *metadata.Image {
	everybody := metadata.QuotaEntity{User: metadata.QuotaPart{Default: true}}
	return withQuota(imageOf(), everybody, quota.RequestTime, percent)
}

// slowDown has each request of an API take some time, and get an empty answer.
func slowDown(t *testing.T, key kmsg.Key, takes time.Duration) {
	swapHandler(t, key, func(_ context.Context, _ *Server, r *request) reply {
		pass(takes)
		return answer(r.ResponseKind())
	})
}

// TestOnlyBrokersAreFree: a client that sends what brokers send pays for it, unless it has the
// right to act as one.
func TestOnlyBrokersAreFree(t *testing.T) {
	follow := kmsg.NewPtrFetchRequest()
	follow.Version = 12
	follow.ReplicaID = 2
	for _, req := range []kmsg.Request{follow, &kmsg.OffsetForLeaderEpochRequest{Version: 4},
		&kmsg.WriteTxnMarkersRequest{Version: 1}} {
		// Alter lets a tool write markers, and makes nobody a broker.
		for operation, isFree := range map[kmsg.ACLOperation]bool{toActAsBroker: true, toAlter: false} {
			synctest.Test(t, func(t *testing.T) {
				slowDown(t, kmsg.Key(req.Key()), time.Second)
				s, _ := unplugged(t, withTimeQuota(1))
				s.cfg.Authorizer = onlyOperation(operation)
				p := plugIn(t, s, Listener{Name: "CLIENTS"})
				p.receive(req, p.send(req))

				began := time.Now()
				ask[*kmsg.ApiVersionsResponse](p, named(), 3)
				if paused := time.Since(began); (paused == 0) != isFree {
					t.Errorf("after %s a client with %s pauses for %v", kmsg.NameForKey(req.Key()), operation, paused)
				}
			})
		}
	}
}

// onlyOperation is an Authorizer that allows one operation on everything.
type onlyOperation kmsg.ACLOperation

func (o onlyOperation) Allows(_ Principal, _ string, operation kmsg.ACLOperation, _ Resource) bool {
	return operation == kmsg.ACLOperation(o)
}

func (onlyOperation) AllowsSome(Principal, string, kmsg.ACLOperation, kmsg.ACLResourceType) bool {
	return false
}

// TestRequestTimeIsExact: a client that asks as fast as it can gets its request_percentage within
// 5 %, in its first ten seconds and in the next.
func TestRequestTimeIsExact(t *testing.T) {
	for percent, takes := range map[float64]time.Duration{1: time.Millisecond, 10: 3 * time.Millisecond,
		50: 20 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			slowDown(t, kmsg.Metadata, takes)
			s, _ := unplugged(t, withTimeQuota(percent))
			p := plugIn(t, s, Listener{Name: "CLIENTS"})

			const window = 10 * time.Second
			for range 2 {
				var used time.Duration
				for began := time.Now(); time.Since(began) < window; used += takes {
					ask[*kmsg.MetadataResponse](p, kmsg.NewPtrMetadataRequest(), 12)
				}
				if got := 100 * used.Seconds() / window.Seconds(); got < 0.95*percent || got > 1.05*percent {
					t.Errorf("with a quota of %v %% the client uses %.2f %%", percent, got)
				}
			}
		})
	}
}

package server

import (
	"context"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/internal/base/memory"
	"varve/internal/config"
	"varve/metadata"
)

// A tightServer has memory for one request at a time, and counts the produces that it handles.
// Those with acks=all wait for ever.
type tightServer struct {
	*Server
	t       *testing.T
	handled atomic.Int64
}

func withTightServer(t *testing.T, test func(*tightServer)) {
	synctest.Test(t, func(t *testing.T) {
		settings := newBroker(t, nil)
		im := imageOf()
		s := &tightServer{t: t, Server: New(Config{Self: 1, Image: func() *metadata.Image { return im },
			Broker: func() *config.Broker { return settings }, Registerer: prometheus.NewRegistry(),
			Memory: memory.NewBudget(memory.Config{Limit: 1})})}
		swapHandler(t, kmsg.Produce, func(_ context.Context, _ *Server, r *request) reply {
			s.handled.Add(1)
			if r.Request.(*kmsg.ProduceRequest).Acks == 1 {
				return answer(kmsg.NewPtrProduceResponse())
			}
			return later(func(ctx context.Context) reply { <-ctx.Done(); return reply{close: true} })
		})
		test(s)
	})
}

// client connects, and writes one piece a second.
func (s *tightServer) client(pieces ...[]byte) *peer {
	client, broker := net.Pipe()
	s.t.Cleanup(func() { client.Close(); pass(time.Second) })
	go s.newConn(s.t.Context(), broker, Listener{Name: metadata.DefaultListener}).serve()
	go func() {
		for _, piece := range pieces {
			if _, err := client.Write(piece); err != nil {
				return
			}
			pass(time.Second)
		}
	}()
	synctest.Wait()
	return &peer{t: s.t, conn: client}
}

func (s *tightServer) expect(handled int64, stalled float64) {
	s.t.Helper()
	synctest.Wait()
	closed := metric(s.t, s.Server, "varve_server_connections_stalled_total")
	if s.handled.Load() != handled || closed != stalled {
		s.t.Fatalf("%d handled and %v closed, want %d and %v", s.handled.Load(), closed, handled, stalled)
	}
}

func produceOfSize(size int, acks int16) []byte {
	return encode(&kmsg.ProduceRequest{Version: 7, Acks: acks, Topics: []kmsg.ProduceRequestTopic{{Topic: "t",
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, size)}}}}}, 1)
}

func TestMemoryOfAStalledRequestGoesToOthers(t *testing.T) {
	withTightServer(t, func(s *tightServer) {
		request := produceOfSize(100_000, 1)
		s.client(request[:90_000])
		s.client(request)
		s.expect(0, 0)

		// Requests of other kinds and sizes are not held up.
		ask[*kmsg.ApiVersionsResponse](s.client(), named(), 3)
		s.client(produceOfSize(100, 1))
		s.client(produceOfSize(largeProduceBytes, 1))
		s.expect(2, 0)

		pass((stallTicks + 1) * arrivalTick)
		s.expect(3, 1)
	})
}

func TestMemoryIsTakenFromATricklingRequestOnlyIfOthersWait(t *testing.T) {
	withTightServer(t, func(s *tightServer) {
		request := produceOfSize(200_000, 1)
		drops := slices.Collect(slices.Chunk(request, readBuffer))
		s.client(drops...)
		pass(time.Minute)
		s.expect(1, 0)

		s.client(drops...)
		s.client(request)
		pass(arrivalTicks * arrivalTick)
		s.expect(2, 1)
	})
}

func TestMemoryIsNotHeldByClaimsWaitsOrUnreadResponses(t *testing.T) {
	withTightServer(t, func(s *tightServer) {
		s.client(produceOfSize(100_000, 1)[:100])
		for _, acks := range []int16{-1, 1, -1} {
			s.client(produceOfSize(100_000, acks))
		}
		s.expect(3, 0)
	})
}

func TestMemoryOfAStalledResponseGoesToOthers(t *testing.T) {
	withTightServer(t, func(s *tightServer) {
		var starved atomic.Bool
		swapHandler(s.t, kmsg.Produce, func(_ context.Context, _ *Server, r *request) reply {
			body := &fetchBody{head: make([]byte, 4), cuts: []int{4}, records: []*commitlog.Slice{
				{Pieces: []commitlog.Piece{{Mem: make([]byte, 8*sendStep)}}}}}
			return reply{body: r.connection.watchResponse(body, 8*sendStep, starved.Load)}
		})
		p := s.client(produceOfSize(1, 1))
		pass(time.Minute + time.Second/2)
		s.expect(0, 0)

		starved.Store(true)
		for range 4 {
			if _, err := io.CopyN(io.Discard, p.conn, sendStep+100); err != nil {
				s.t.Fatal(err)
			}
			pass(responseStall - time.Second)
		}
		s.expect(0, 0)

		pass(2 * responseStall)
		s.expect(0, 1)
		if free := s.cfg.Memory.Responses.Free(); free != 0 {
			s.t.Errorf("%d bytes are still counted", -free)
		}
	})
}

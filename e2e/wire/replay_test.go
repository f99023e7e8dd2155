//go:build e2e

package wire

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/e2e/compare"
	"varve/internal/test/testcluster"
)

var against = flag.String("against", "varve", "varve, kafka, or HOST:PORT of a prepared broker")

// patience is how long an answer may take; Kafka had as long.
const patience = 3 * time.Second

// unserved are the exchanges in API versions that Varve does not advertise. Without this list, an
// API that is no longer advertised would only make the test shorter.
var unserved = []string{"get-telemetry-subscriptions"}

func TestMain(m *testing.M) { testcluster.Main(m) }

// TestAnswersAreKafkas replays every exchange and compares the answers.
func TestAnswersAreKafkas(t *testing.T) {
	addr := prepare(t)
	dir := filepath.Join(testcluster.Root(t), "testdata/wire")
	list := "differences.txt"
	if *against == "kafka" {
		list = "reference.txt"
	}
	differences, err := compare.ReadIntended(filepath.Join(dir, list))
	if err != nil {
		t.Fatal(err)
	}

	apis, err := compare.Advertised(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	r := &replay{addr: addr, ids: compare.NewIDs(), apis: apis}

	compared := 0
	var skipped []string
	for _, x := range readExchanges(t, filepath.Join(dir, "exchanges.txt")) {
		if x.framed() && !r.serves(x.key(), x.version()) {
			skipped = append(skipped, x.name)
			continue
		}

		compared++
		t.Run(x.name, func(t *testing.T) {
			found, sent, received := r.exchange(t, &x)
			left := differences.Unexpected(x.name, found)
			for _, d := range left {
				t.Errorf("%v", d)
			}
			if len(left) > 0 {
				t.Logf("%s, %s (Kafka answered %s)\nsent     %x\nreceived %x", x.api, x.asked, x.answered, sent,
					received)
			}
		})
	}

	for _, line := range differences.Unused() {
		t.Errorf("%s: no answer needs this entry any more: %s", list, line)
	}
	t.Logf("%d exchanges compared; skipped for want of the API version: %v", compared, skipped)
	if *against == "varve" && !slices.Equal(skipped, unserved) {
		t.Errorf("skipped exchanges: %q, want %q", skipped, unserved)
	}
}

// prepare starts the broker that was asked for, makes the topics and starts it again, so that
// leader epoch 0 is an old one.
func prepare(t *testing.T) string {
	t.Helper()
	var b *testcluster.Broker
	switch *against {
	case "varve":
		b = testcluster.StartDev(t, testcluster.DevDirLikeKafka(t))
	case "kafka":
		b = testcluster.StartKafka(t, t.TempDir())
	default:
		return *against
	}
	makeTopics(t, b.Addr)
	b.Stop(t)
	b.Start(t)
	return b.Addr
}

func makeTopics(t *testing.T, addr string) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	adm := kadm.NewClient(cl)
	for _, topic := range []struct {
		name, key, value string
		partitions       int32
	}{
		{"wire", "retention.ms", "-1", 2},
		{"wire-small", "max.message.bytes", "1000", 1},
		{"wire-compact", "cleanup.policy", "compact", 1},
		{"wire-append-time", "message.timestamp.type", "LogAppendTime", 1},
		{"wire-min-isr", "min.insync.replicas", "2", 1},
	} {
		if _, err := adm.CreateTopic(ctx, topic.partitions, 1, map[string]*string{topic.key: &topic.value},
			topic.name); err != nil {
			t.Fatalf("creating %s: %v", topic.name, err)
		}
	}
}

// replay sends exchanges to a broker.
type replay struct {
	addr string
	ids  *compare.IDs
	apis map[int16]compare.Versions
	conn net.Conn // of an exchange that left its connection to the next
}

func (r *replay) serves(key, version int16) bool {
	v, known := r.apis[key]
	return known && v.Min <= version && version <= v.Max
}

// exchange replays one exchange and returns how the broker's answer differs, and the bytes sent and
// received.
func (r *replay) exchange(t *testing.T, x *exchange) (found []compare.Difference, sent, received []byte) {
	t.Helper()
	request, err := r.request(x)
	if err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(15 * time.Second); ; {
		reply := r.send(t, request, x.keepOpen)
		// Kafka's coordinators load while clients wait and retry, and so do we: only a final answer
		// is compared.
		if time.Now().Before(deadline) && x.busy(reply) && !x.busy(x.reply) {
			continue
		}
		if x.key() == int16(kmsg.EndTxn) {
			r.awaitMarkers(t)
		}
		return compare.Replies(r.ids, x.key(), x.version(), x.reply, reply, compare.Scope{}), request, reply.Frame
	}
}

// awaitMarkers returns when the markers of all transactions that have ended are written. EndTxn is
// answered before, and what Kafka answered to the next requests it answered after that.
func (r *replay) awaitMarkers(t *testing.T) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(r.addr))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()

	for {
		ending, err := kadm.NewClient(cl).ListTransactions(ctx, nil, []string{"PrepareCommit", "PrepareAbort"})
		if err != nil {
			t.Fatalf("markers that are not written yet: %v", err)
		}
		if len(ending) == 0 {
			return
		}
	}
}

// request is Kafka's request with the broker's ids in it. What is not a whole request is sent as it
// is.
func (r *replay) request(x *exchange) ([]byte, error) {
	if !x.framed() {
		return x.request, nil
	}
	body, at, err := x.body()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", x.name, err)
	}
	if !r.ids.Substitute(body) {
		return x.request, nil
	}
	frame := body.AppendTo(append([]byte{}, x.request[:at]...))
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame, nil
}

// send sends a frame on the connection that the last exchange left, or on a new one.
func (r *replay) send(t *testing.T, request []byte, keepOpen bool) compare.Reply {
	t.Helper()
	conn := r.conn
	if conn == nil {
		var err error
		if conn, err = net.Dial("tcp", r.addr); err != nil {
			t.Fatalf("the broker is gone: %v", err)
		}
	}
	r.conn = nil
	reply, err := compare.Ask(conn, request, patience)
	if err != nil {
		t.Fatal(err)
	}
	if keepOpen && reply.Frame != nil {
		r.conn = conn
	} else {
		conn.Close()
	}
	return reply
}

//go:build e2e

package queues

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testcluster"
	"varve/internal/test/testshare"
)

var libraries = []string{"java", "franz-go", "confluent-kafka"}

// A worker is a process with the share consumer of a library.
type worker struct {
	q         *queue
	library   string
	cmd       *exec.Cmd
	input     io.Closer
	ended     chan struct{}
	confirmed atomic.Bool // any acknowledgement
	maxPoll   int         // records; valid once ended
}

func (q *queue) startWorker(library, mode string) *worker {
	cmd := exec.Command(filepath.Join(testcluster.Root(q.t), "testdata/clients/clients.sh"),
		"queue", library, q.addr, q.name, q.name, mode)
	var log strings.Builder
	cmd.Stderr = &log
	input, err := cmd.StdinPipe()
	q.must(err)
	output, err := cmd.StdoutPipe()
	started := q.clock.Add(1)
	q.must(err, cmd.Start())
	w := &worker{q: q, library: library, cmd: cmd, input: input, ended: make(chan struct{})}
	go func() {
		defer close(w.ended)
		w.read(bufio.NewReader(output), started)
		if err := cmd.Wait(); err != nil && cmd.ProcessState.String() != "signal: killed" {
			q.t.Errorf("%s: %v", library, err)
		}
	}()
	q.t.Cleanup(func() {
		w.kill()
		if q.t.Failed() {
			q.t.Logf("%s logged:\n%s", library, log.String()[max(0, log.Len()-2000):])
		}
	})
	return w
}

// read notes what the worker prints. Libraries fetch ahead, so all that is known of a fetch is that
// it was sent after the process started.
func (w *worker) read(output *bufio.Reader, started int64) {
	polled, n := map[int][]*delivery{}, 0
	for {
		line, err := output.ReadString('\n')
		if err != nil { // a kill may cut the last line short
			return
		}
		switch words := strings.Fields(line); words[0] {
		case "poll":
			clear(polled)
			n = 0
		case "got":
			partition := w.q.number(words[1])
			d := &delivery{value: words[4], count: w.q.number(words[3]), consumer: w.library, requested: started}
			w.q.noteDelivery(position{int32(partition), int64(w.q.number(words[2]))}, d)
			polled[partition] = append(polled[partition], d)
			n++
			w.maxPoll = max(w.maxPoll, n)
		case "confirmed":
			w.q.noteConfirmed(polled[w.q.number(words[1])])
			w.confirmed.Store(true)
		}
	}
}

func (w *worker) kill() {
	_ = w.cmd.Process.Kill() // it may have ended
	<-w.ended
}

// stop has the worker leave its group.
func (w *worker) stop() {
	w.input.Close()
	select {
	case <-w.ended:
	case <-time.After(timeout):
		w.q.t.Fatalf("%s does not stop", w.library)
	}
}

// awaitWorking produces a trickle of records until each worker has acknowledged one.
func (q *queue) awaitWorking(workers []*worker) {
	for _, w := range workers {
		testcluster.Eventually(q.t, timeout, func() error {
			if w.confirmed.Load() {
				return nil
			}
			q.must(q.produce(q.partitions, time.Now(), "good"))
			return fmt.Errorf("%s acknowledges nothing", w.library)
		})
	}
}

// startMembers runs a consumer for each partition in this process, where the order of fetches and
// confirmations is known. kill drops their connections, whatever records they hold.
func (q *queue) startMembers() (kill func()) {
	ctx, cancel := context.WithCancel(q.t.Context())
	var running sync.WaitGroup
	for partition := range int32(q.partitions) {
		client := q.newClient()
		running.Go(func() {
			defer client.Close()
			member, err := testshare.Join(ctx, client, q.name, q.name)
			for err != nil && ctx.Err() == nil {
				member, err = testshare.Join(ctx, client, q.name, q.name)
			}
			s := &testshare.Session{Member: member, Partition: partition, MaxRecords: 300, MaxBytes: 1 << 20,
				RecordLimit: partition%2 == 0}
			for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
				topics, _ := q.admin.ListTopics(ctx, q.name)
				if p, ok := topics[q.name].Partitions[partition]; ok && p.Leader >= 0 {
					s.Leader = client.Broker(int(p.Leader))
					q.consume(ctx, s)
				}
			}
		})
	}
	kill = func() { cancel(); running.Wait() }
	q.t.Cleanup(kill)
	return kill
}

// consume fetches and acknowledges until the first error.
func (q *queue) consume(ctx context.Context, s *testshare.Session) {
	var held []*delivery
	var acks []testshare.Ack
	for {
		requested := q.clock.Add(1)
		fetched, err := s.Fetch(ctx, acks)
		if err != nil {
			return
		}
		q.noteConfirmed(held)
		held, acks = nil, nil

		decoded, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{},
			&kmsg.FetchResponseTopicPartition{RecordBatches: fetched.Records}, kgo.DefaultDecompressor(), nil)
		values := map[int64]string{}
		for _, r := range decoded.Records {
			values[r.Offset] = string(r.Value)
		}
		for _, r := range fetched.AcquiredRecords {
			ack := testshare.Ack{FirstOffset: r.FirstOffset, LastOffset: r.LastOffset}
			for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
				d := &delivery{value: values[offset], count: int(r.DeliveryCount), consumer: "testshare",
					requested: requested}
				q.noteDelivery(position{s.Partition, offset}, d)
				held = append(held, d)
				ack.AcknowledgeTypes = append(ack.AcknowledgeTypes, int8(d.ack()))
			}
			acks = append(acks, ack)
		}
	}
}

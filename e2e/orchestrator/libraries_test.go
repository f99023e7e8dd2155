//go:build e2e

package orchestrator

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/historycheck"
	"varve/internal/test/testcluster"
)

// recordsPerTransaction are two in each partition.
const recordsPerTransaction = 2 * partitions

// A libraryWriter is a program of testdata/clients that writes transactions to a topic of its own name.
type libraryWriter struct {
	*load
	name string
	stop func() // waits until its last transaction has ended

	mu       sync.Mutex
	outcomes []string // by the number of the transaction: committed, aborted or unknown
}

func (l *load) startLibrary(name string, program ...string) *libraryWriter {
	w := &libraryWriter{load: l, name: name}
	l.createTopics(l.plan, "delete", partitions, name)
	log, err := os.Create(filepath.Join(l.logs, name+".log"))
	l.must(err)
	defer log.Close()

	cmd := exec.Command(filepath.Join(testcluster.Root(l.t), "testdata/clients/clients.sh"),
		append(program, l.service.Addr(), name, strconv.Itoa(partitions))...)
	cmd.Stderr = log
	cmd.SysProcAttr = testcluster.DieWithParent()
	in, err := cmd.StdinPipe()
	l.must(err)
	out, err := cmd.StdoutPipe()
	l.must(err)
	l.must(cmd.Start())

	var reading sync.WaitGroup
	reading.Go(func() { w.listen(out) })
	w.stop = func() {
		l.must(in.Close())
		reading.Wait()
	}
	l.t.Cleanup(func() {
		_ = cmd.Process.Kill() // it still runs only after a failure
		reading.Wait()
		_ = cmd.Wait()
	})
	return w
}

func (w *libraryWriter) listen(out io.Reader) {
	for lines := bufio.NewScanner(out); lines.Scan(); {
		w.mu.Lock()
		w.outcomes = append(w.outcomes, lines.Text())
		w.mu.Unlock()
	}
}

func (w *libraryWriter) count(outcome string) (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, o := range w.outcomes {
		if o == outcome {
			n++
		}
	}
	return n
}

func (w *libraryWriter) awaitCommit() {
	before := w.count("committed")
	testcluster.Eventually(w.t, timeout, func() error {
		if w.count("committed") == before {
			return fmt.Errorf("%s commits nothing after %d transactions", w.name, before)
		}
		return nil
	})
}

// check wants all records of each committed transaction once, none of an aborted one, and all or none of the others.
func (w *libraryWriter) check(ctx context.Context) {
	w.must(historycheck.AwaitStable(ctx, w.service.Addr(), w.name))
	found := w.readCommitted(ctx)
	for number, outcome := range w.outcomes {
		n := found[strconv.Itoa(number)]
		if !(n == recordsPerTransaction && outcome != "aborted" || n == 0 && outcome != "committed") {
			w.t.Errorf("transaction %d of %s is %s, and has %d of %d records", number, w.name, outcome, n,
				recordsPerTransaction)
		}
	}
	w.logf("%s: %d transactions committed, %d aborted, %d unknown", w.name, w.count("committed"), w.count("aborted"),
		w.count("unknown"))
}

// readCommitted counts the records by their value, up to one that it writes to each partition.
func (w *libraryWriter) readCommitted(ctx context.Context) map[string]int {
	cl := w.client(kgo.ConsumeTopics(w.name), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchMaxWait(time.Second))
	for p := range int32(partitions) {
		w.must(cl.ProduceSync(ctx, &kgo.Record{Topic: w.name, Partition: p, Value: []byte("end")}).FirstErr())
	}

	found := map[string]int{}
	for found["end"] < partitions {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { found[string(r.Value)]++ })
		w.must(ctx.Err())
	}
	return found
}

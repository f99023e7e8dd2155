package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"varve/internal/config"
)

var (
	takeoverPartitions = flag.Int("takeover-partitions", 1000, "partitions of takeover")
	takeoverRate       = flag.Float64("takeover-rate", 20, "MB/s of takeover")
	takeoverLoad       = flag.Duration("takeover-load", 10*time.Minute, "how long each part of takeover produces")
	takeoverDiskMiB    = flag.Int64("takeover-disk", 2048, "MiB of each disk in the part small of takeover")
	takeoverParts      = flag.String("takeover-parts", "kill,stop,small", "comma-separated parts of takeover")
)

const (
	takeoverMB     = ": MB/s acknowledged"
	medianWritable = "kill: s until the median partition takes writes"
	refusedRecords = "small: records refused"
	untilErased    = "small: s of the erasure"
	takeoverKey    = "to-be-erased"
)

func takeoverOperation() operation {
	return operation{name: "takeover", run: takeover,
		about: fmt.Sprintf("three brokers lose their disks, with %d partitions of one replica on the bucket path",
			*takeoverPartitions),
		method: fmt.Sprintf("In each part, a new cluster on the slow store gets %.0f MB/s for %.0f s. ", *takeoverRate,
			takeoverLoad.Seconds()) + "`kill` then ends the controller with SIGKILL, and times the partitions " +
			"that it led, while the load goes on. `stop` sends SIGTERM to all, and times them from their start " +
			fmt.Sprintf("on empty disks. `small` has disks of %d MiB, a transaction that stays open on each, ",
				*takeoverDiskMiB) + "and an erasure from half time on; its producer does not retry. A part fails " +
			"unless every acknowledged record is read back at its offset.",
		shown: []string{"kill" + takeoverMB, medianWritable, "kill" + untilWritable,
			"stop" + takeoverMB, "stop" + untilStopped, "stop" + untilWritable,
			"small" + takeoverMB, refusedRecords, untilErased}}
}

// A takeoverRun is one part, on a cluster of its own.
type takeoverRun struct {
	*statelessRun
	binary  string
	env     []string // of the store
	figures figures
}

func takeover(o options, base string, report func(figures)) error {
	for range o.pairs {
		f := figures{}
		for part := range strings.SplitSeq(*takeoverParts, ",") {
			dir, err := tempDir(base, "run")
			if err != nil {
				return err
			}
			r := &takeoverRun{binary: o.varve, figures: f}
			if err := errors.Join(r.measure(part, dir), os.RemoveAll(dir)); err != nil {
				return fmt.Errorf("%s, after %v: %w", part, f, err)
			}
		}
		report(f)
	}
	return nil
}

func (r *takeoverRun) measure(part, dir string) (err error) {
	steps := map[string]func() error{"kill": r.killOne, "stop": r.replaceAll, "small": r.crowd}[part]
	if steps == nil {
		return errors.New("the parts are kill, stop and small")
	}
	var settings string
	if part == "small" {
		settings = fmt.Sprintf("varve.log.dir.max.bytes: %d\n", *takeoverDiskMiB<<20)
	}

	store, err := startFailingStore(dir, nil)
	if err != nil {
		return err
	}
	defer store.stop()
	r.env = store.env()
	c, err := startVarveClusterOn(r.binary, dir, store.bucketURL(), settings, r.env...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.end()) }()

	interval := time.Duration(statelessRecordBytes / (*takeoverRate * 1e6) * float64(time.Second))
	r.statelessRun = newStatelessRun(c, *takeoverPartitions, interval, *takeoverLoad)
	strict := map[string]*string{config.ReplicationPath: text("bucket"), config.ReplicationFallback: text("none")}
	if err := createTopic(c.nodes[0].addr, statelessTopic, r.partitions, strict); err != nil {
		return err
	}
	if err := r.writeToAll(); err != nil {
		return err
	}

	if err := steps(); err != nil {
		return err
	}
	fmt.Printf("takeover: %v\n", r.figures)
	return r.readBack()
}

// killOne is the part kill.
func (r *takeoverRun) killOne() error {
	end, err := r.startLoad()
	if err != nil {
		return err
	}
	defer end()
	time.Sleep(r.load)
	r.figures["kill"+takeoverMB], _ = r.outcome()

	victim, err := r.victim(true)
	if err != nil {
		return err
	}
	led, err := r.led(statelessTopic)
	if err != nil {
		return err
	}

	n, began := r.nodes[victim], time.Now()
	if err := n.down(n.kill); err != nil {
		return err
	}
	r.nodes = slices.Delete(r.nodes, victim, victim+1) // new clients begin with the first one
	took, err := r.writeTo(led[victim].partitions, began)
	r.figures[medianWritable], r.figures["kill"+untilWritable] = took.quantile(.5)/1000, took.quantile(1)/1000
	return err
}

// replaceAll is the part stop.
func (r *takeoverRun) replaceAll() (err error) {
	if r.figures["stop"+takeoverMB], r.figures["stop"+untilStopped], err = r.stopUnderLoad(); err != nil {
		return err
	}
	for _, n := range r.nodes {
		if err := os.RemoveAll(n.logDir()); err != nil {
			return err
		}
	}

	began := time.Now()
	if err := runAll(r.nodes); err != nil {
		return err
	}
	err = r.writeToAll()
	r.figures["stop"+untilWritable] = time.Since(began).Seconds()
	return err
}

// crowd is the part small.
func (r *takeoverRun) crowd() error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*r.load+statelessTimeout)
	defer cancel()
	if err := r.writeToEachBroker(ctx, takeoverKey, nil); err != nil {
		return err
	}
	txn, err := r.connect(kgo.TransactionalID("open"), kgo.TransactionTimeout(15*time.Minute))
	if err != nil {
		return err
	}
	defer txn.Close()
	if err := txn.BeginTransaction(); err != nil {
		return err
	}
	if err := r.writeToEachBroker(ctx, "open", txn); err != nil {
		return err
	}

	end, err := r.startLoad(kgo.RecordRetries(0))
	if err != nil {
		return err
	}
	defer end()
	time.Sleep(r.load / 2)
	var erasure errgroup.Group
	var erased time.Duration
	erasure.Go(func() (err error) {
		erased, err = r.erase(ctx)
		return err
	})
	time.Sleep(r.load / 2)
	rate, refused := r.outcome()
	r.figures["small"+takeoverMB], r.figures[refusedRecords] = rate, float64(refused)
	end()

	err = errors.Join(txn.EndTransaction(ctx, kgo.TryCommit), erasure.Wait())
	r.figures[untilErased] = erased.Seconds()
	return err
}

// writeToEachBroker writes a key to one partition of each. Without a client, it makes one.
func (r *takeoverRun) writeToEachBroker(ctx context.Context, key string, cl *kgo.Client) error {
	led, err := r.led(statelessTopic)
	if err != nil {
		return err
	}
	if cl == nil {
		if cl, err = r.connect(); err != nil {
			return err
		}
		defer cl.Close()
	}

	var records []*kgo.Record
	for _, t := range led {
		if len(t.partitions) > 0 {
			records = append(records, &kgo.Record{Partition: t.partitions[0], Key: []byte(key)})
		}
	}
	return cl.ProduceSync(ctx, records...).FirstErr()
}

func (r *takeoverRun) erase(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	cmd := exec.CommandContext(ctx, r.binary, "topic", "erase", statelessTopic, "--key", takeoverKey, "--no-confirm",
		"--config", r.nodes[0].config())
	cmd.Env = append(os.Environ(), r.env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("the erasure: %w: %s", err, out)
	}
	return time.Since(began), nil
}

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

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
	r.logf("small: the load begins")
	time.Sleep(r.load / 2)
	r.logf("small: the erasure begins")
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

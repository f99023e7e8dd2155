package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/config"
	"varve/internal/test/testwait"
)

var latestKeys = flag.Int("latest-keys", 10_000_000, "keys of the table in latest")

const (
	latestRate  = 10_000 // updates a second
	latestTopic = "accounts"

	latestBuild, latestPeak  = "s until the table has all keys", "peak memory MB"
	latestMedian, latestMax  = "acknowledgement to visible row, median s", "acknowledgement to visible row, max s"
	latestUpdates, latestCPU = "updates a second", "% of a core"
)

func latestMeasure() measure {
	return measure{name: "latest", systems: []string{"varve"},
		about: "a latest-value table under updates of random keys, in a broker of 1 GiB",
		operation: &operation{run: measureLatest,
			shown: []string{latestBuild, latestUpdates, latestMedian, latestMax, latestCPU, latestPeak}}}
}

func account(key int) *kgo.Record {
	return kgo.KeyStringRecord(fmt.Sprint("account-", key), fmt.Sprintf(
		`{"id":%d,"balance":%d.25,"owner":"%x","region":"r%d"}`, key, rand.IntN(1e6), rand.Uint64(), key%50))
}

func measureLatest(o options, dir string, report func(figures)) (err error) {
	before := os.Getenv("GOMEMLIMIT")
	defer func() { err = errors.Join(err, os.Setenv("GOMEMLIMIT", before)) }()
	if err := os.Setenv("GOMEMLIMIT", "1GiB"); err != nil { // for the broker
		return err
	}
	b, store, err := startVarveOnSlowStore(o.varve, dir, "varve.console.local.enable=true")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.stop()) }()
	client, err := kgo.NewClient(kgo.SeedBrokers(b.addr), kgo.DefaultProduceTopic(latestTopic))
	if err != nil {
		return err
	}
	defer client.Close()
	err = createTopic(b.addr, latestTopic, tablePartitions,
		map[string]*string{"cleanup.policy": text("compact"), config.TableInfer: text("true")})
	for first := 0; first < *latestKeys && err == nil; first += latestRate {
		var records []*kgo.Record
		for key := first; key < min(first+latestRate, *latestKeys); key++ {
			records = append(records, account(key))
		}
		err = client.ProduceSync(context.Background(), records...).FirstErr()
	}

	store.slow.Store(true)
	r, began := tablesRun{run: run{broker: b, length: o.length}, namespace: "latest"}, time.Now()
	if err := errors.Join(err, r.setTopic(latestTopic, config.TableLatest, "true")); err != nil {
		return err
	}
	err = testwait.Retry(10*tableTimeout, time.Second, func() error {
		_, err := r.total(latestTopic, "records")
		return err
	})
	if err != nil {
		return err
	}
	f := figures{latestBuild: time.Since(began).Seconds()}
	if err := r.update(client, f); err != nil {
		return err
	}
	report(f)
	return nil
}

// update adds one key to each second's updates, so that the table's number of rows tells how far it is.
func (r *tablesRun) update(client *kgo.Client, f figures) error {
	var acknowledged []time.Time
	var delays latencies
	usage := begin(r.pid)
	for tick := time.Tick(time.Second); len(delays) < int(45*r.length.Seconds()); <-tick {
		records := make([]*kgo.Record, latestRate)
		for i := range records {
			records[i] = account(rand.IntN(*latestKeys))
		}
		records[latestRate-1] = account(*latestKeys + len(acknowledged))
		if err := client.ProduceSync(context.Background(), records...).FirstErr(); err != nil {
			return err
		}
		acknowledged = append(acknowledged, time.Now())
		rows, err := r.total(latestTopic, "records")
		added := rows - *latestKeys
		if err != nil || added < len(delays) || added > len(acknowledged) ||
			time.Since(acknowledged[len(delays)]) > 5*tableTimeout {
			return errors.Join(err, fmt.Errorf("the table has %d rows after %d s", rows, len(acknowledged)))
		}
		for len(delays) < added {
			delays = append(delays, time.Since(acknowledged[len(delays)]))
		}
	}
	wall, cpu := usage.end()
	f[latestMedian], f[latestMax] = delays.quantile(.5)/1000, slices.Max(delays).Seconds()
	f[latestUpdates], f[latestCPU] = float64(latestRate*len(acknowledged))/wall, 100*cpu/wall
	f[latestPeak] = peakMB(r.pid)
	return nil
}

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var tailPartitions = flag.Int("tail-partitions", 1000, "partitions of the larger topic in tail-puts")

// tailWindow is the default of varve.tail.interval.ms, and how long a run counts.
const tailWindow = 5 * time.Second

func tailPutsOperation() operation {
	return operation{name: "tail-puts", about: "PUTs of tail objects, from three brokers together", run: tailPuts,
		method: "Each partition gets a record of 100 bytes every second: in a topic of 3 partitions, and then in one " +
			fmt.Sprintf("of %d. ", *tailPartitions) +
			"A run counts the requests that reach the store in five seconds, retries included.",
		shown: []string{"PUTs/min, few partitions", "PUTs/min, many partitions", "PUTs/min, idle"}}
}

func tailPuts(o options, dir string, report func(figures)) (err error) {
	var puts atomic.Int64
	store, err := startFailingStore(dir, func(r *http.Request) {
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/tail/") {
			puts.Add(1)
		}
	})
	if err != nil {
		return err
	}
	defer store.stop()
	c, err := startVarveClusterOn(o.varve, dir, store.bucketURL(), "varve.balance: \"off\"\n", store.env()...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.end()) }()

	runs := make([]figures, o.pairs)
	for i := range runs {
		runs[i] = figures{}
	}
	count := func(load string) {
		time.Sleep(tailWindow + 2*time.Second) // for the objects of what went before
		for _, f := range runs {
			puts.Store(0)
			time.Sleep(tailWindow)
			f["PUTs/min, "+load] = float64(puts.Load()) / tailWindow.Minutes()
		}
	}
	if err := c.whileTrickling("few", clusterSize, func() { count("few partitions") }); err != nil {
		return err
	}
	if err := c.whileTrickling("many", *tailPartitions, func() { count("many partitions") }); err != nil {
		return err
	}
	count("idle")
	for _, f := range runs {
		report(f)
	}
	return nil
}

// whileTrickling makes a topic, and runs f while each partition gets a record every second.
func (c *cluster) whileTrickling(topic string, partitions int, f func()) error {
	if err := c.createReplicated(topic, partitions, nil); err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(c.nodes[0].addr), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.RecordDeliveryTimeout(time.Minute))
	if err != nil {
		return err
	}
	defer client.Close()
	produce := func() error {
		records := make([]*kgo.Record, partitions)
		for i := range records {
			records[i] = &kgo.Record{Topic: topic, Partition: int32(i), Value: make([]byte, 100)}
		}
		return client.ProduceSync(context.Background(), records...).FirstErr()
	}
	if err := produce(); err != nil {
		return err
	}

	done := make(chan struct{})
	go func() { defer close(done); f() }()
	for tick := time.Tick(time.Second); ; {
		select {
		case <-done:
			return err
		case <-tick:
			err = errors.Join(err, produce())
		}
	}
}

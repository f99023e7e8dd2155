package main

import (
	"errors"
	"flag"
	"fmt"
	"time"

	"varve/internal/cluster/planner"
	"varve/internal/test/simcluster"
	"varve/metadata"
)

var planTopics = flag.Int("plan-topics", 1000, "topics of 100 partitions in the measure plan")

func planOperation() operation {
	return operation{name: "plan", about: "planning for 100,000 partitions on 100 simulated brokers",
		method: "1,000 topics with three replicas are on 90 brokers in three racks, which report their loads. " +
			"Ten brokers are added and one is drained. The planner runs until it finds no move, as for " +
			"`varve cluster plan`. The measure fails unless the brokers of each rack then differ by one replica " +
			"at most.",
		shown: []string{"whole plan s", "rounds", "check when balanced ms"},
		run:   measurePlanning}
}

func measurePlanning(o options, _ string, report func(figures)) error {
	racks := []string{"a", "b", "c"}
	c := simcluster.New(90, racks...)
	c.CreateTopics(*planTopics, 100, 3)
	for i := range 10 {
		c.AddBroker(racks[i%len(racks)])
	}
	c.Drain(1)
	loads := c.Loads(1<<40, func(*metadata.Partition) metadata.PartitionLoad {
		return metadata.PartitionLoad{LocalBytes: 100 << 20, BytesInPerSec: 10_000, BytesOutPerSec: 10_000}
	})

	for range o.pairs {
		in := planner.Input{Image: c.Image, Mode: planner.Full, Loads: loads}
		began := time.Now()
		s := planner.Simulate(in)
		whole := time.Since(began)

		in.Image, began = s.Image, time.Now()
		if left := planner.Plan(in); !s.Converged || len(left.Moves) > 0 {
			return errors.New("planning does not converge")
		}
		check := time.Since(began)
		if err := checkEvenRacks(&simcluster.Cluster{Image: s.Image}); err != nil {
			return err
		}
		report(figures{"whole plan s": whole.Seconds(), "rounds": float64(s.Rounds),
			"check when balanced ms": 1000 * check.Seconds()})
	}
	return nil
}

func checkEvenRacks(c *simcluster.Cluster) error {
	replicas, _ := c.Counts(c.Partitions())
	for _, a := range c.Image.Brokers {
		for _, b := range c.Image.Brokers {
			n := replicas[a.ID-1]
			if a.Draining && n > 0 || a.Rack == b.Rack && !b.Draining && n > replicas[b.ID-1]+1 {
				return fmt.Errorf("uneven replicas: %v", replicas)
			}
		}
	}
	return nil
}

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// watched is a small topic.
const watched = "watched"

// elect measures what a client sees of the controller when a broker of many partitions dies.
func elect(r *clusterRun) (figures, error) {
	n := r.partitions(r.opt.electPartitions, r.opt.electKafka)
	if err := r.createReplicated(watched, clusterSize, nil); err != nil { // every broker leads a partition of it
		return nil, err
	}
	topics, err := r.createMany(n)
	if err != nil {
		return nil, err
	}

	hurt, err := r.victim(false)
	if err != nil {
		return nil, err
	}
	cl, err := dial(r.nodes[(hurt+1)%clusterSize].addr)
	if err != nil {
		return nil, err
	}
	defer cl.Close()

	// The cluster comes to rest before the fault.
	time.Sleep(r.length)
	victim := r.nodes[hurt]
	start := time.Now()
	if err := syscall.Kill(victim.pid, syscall.SIGKILL); err != nil {
		return nil, err
	}
	first, all, err := watchElection(cl, topics, int32(hurt+1), start)
	if err != nil {
		return nil, err
	}

	f := figures{"first s": first.Seconds(), "all s": all.Seconds(), "partitions": float64(n)}
	if at, took, ok := r.fencedAt(start); ok {
		f["fenced s"] = at.Sub(start).Seconds()
		f["transaction s"] = took.Seconds()
	}
	return f, victim.down(victim.kill)
}

// fencedAt is when a Varve broker first said, since start, that it fenced another, and how long the
// transaction took that also elected leaders.
func (c *cluster) fencedAt(start time.Time) (first time.Time, took time.Duration, ok bool) {
	for _, n := range c.nodes {
		log, err := os.ReadFile(filepath.Join(n.dir, "varve.log"))
		if err != nil {
			continue // of Kafka there is none
		}

		// A line that is not JSON is the broker's ready line.
		for line := range bytes.Lines(log) {
			var said struct {
				Time time.Time
				Msg  string
				Took time.Duration
			}
			if json.Unmarshal(line, &said) != nil || !strings.HasPrefix(said.Msg, "fenced a broker") ||
				said.Time.Before(start) {
				continue
			}
			if !ok || said.Time.Before(first) {
				first = said.Time
				took = said.Took
				ok = true
			}
		}
	}
	return first, took, ok
}

// watchElection asks for Metadata until the victim leads nothing and nothing is without a leader.
// It returns when the first of the victim's partitions had another leader, and when all had. Of all
// topics it asks only when the watched one is well: the answer of thousands of partitions, a
// hundred times a second, would take a core from the brokers that elect.
func watchElection(cl *client, topics []string, victim int32, start time.Time) (first, all time.Duration, err error) {
	before := -1
	asked := []string{watched}
	for time.Since(start) < faultWait {
		md, err := cl.metadata(asked...)
		if err != nil {
			return 0, 0, err
		}

		left := 0
		for _, t := range md.Topics {
			for _, p := range t.Partitions {
				if p.Leader == victim || p.Leader < 0 {
					left++
				}
			}
		}
		if before >= 0 && left < before && first == 0 {
			first = time.Since(start)
		}
		before = left

		// When the watched topic is well, the next request asks for all topics.
		switch {
		case left > 0:
			time.Sleep(retryPause)
		case len(asked) == 1:
			asked = append(asked, topics...)
		default:
			return first, time.Since(start), nil
		}
	}
	return 0, 0, fmt.Errorf("%d partitions are still without a new leader after %v", before, faultWait)
}

// createMany makes partitions with three replicas each in topics of at most perTopic, and names the
// topics.
func (c *cluster) createMany(partitions int) (topics []string, err error) {
	for partitions > 0 {
		name := fmt.Sprint("many-", len(topics))
		if err := c.createReplicated(name, min(partitions, perTopic), nil); err != nil {
			return nil, err
		}
		topics = append(topics, name)
		partitions -= perTopic
	}
	return topics, nil
}

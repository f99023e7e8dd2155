//go:build e2e

package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"varve/commitlog/record"
	"varve/internal/test/historycheck"
	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

// compareReplicas stops the cluster cleanly and reads each replica's own log files.
func (s *scene) compareReplicas() {
	s.t.Helper()
	replicas := map[string][]int32{} // by the name of a partition's directory
	for _, t := range s.metadata().Topics {
		for _, p := range t.Partitions {
			replicas[fmt.Sprintf("%s-%d", *t.Topic, p.Partition)] = p.Replicas
		}
	}
	s.awaitNoStrays(replicas)
	s.awaitNoDecisions()
	s.StopAll(s.t)

	compared := 0
	for name, n := range s.topics {
		// Records of transactions have an account of their own.
		history := s.history
		if name != topic {
			history = historycheck.New()
		}
		for p := range n {
			dir := fmt.Sprintf("%s-%d", name, p)
			compared += history.Replicas(p, s.copiesOf(dir, replicas[dir]))
		}
		if history != s.history {
			for _, v := range history.Violations() {
				s.t.Errorf("%s: %s", name, v)
			}
		}
	}
	s.t.Logf("%d records compared in the replicas' own files", compared)
}

// awaitNoDecisions waits until Postgres knows that all markers are written. Otherwise the brokers that
// stop last take over the first one's transactions, and write their markers again without it.
func (s *scene) awaitNoDecisions() {
	s.t.Helper()
	sql := testpg.Connect(s.t, s.DatabaseURL())
	testcluster.Eventually(s.t, wait, func() error {
		if n := testpg.Value[int](s.t, sql, `SELECT count(*) FROM txn WHERE decisions NOT IN ('[]', 'null')`); n > 0 {
			return fmt.Errorf("%d transactions have a decision", n)
		}
		return nil
	})
}

// copiesOf reads the replicas of the partition that has this directory.
func (s *scene) copiesOf(dir string, replicas []int32) (copies []historycheck.Copy) {
	s.t.Helper()
	for i := range s.Brokers() {
		id := s.NodeID(s.t, i+1)
		if !slices.Contains(replicas, id) {
			continue
		}
		batches, err := readLog(filepath.Join(s.LogDir(i+1), dir))
		if err != nil {
			s.t.Errorf("%s of broker %d: %v", dir, id, err)
			continue
		}
		c, err := historycheck.NewCopy(fmt.Sprintf("broker %d", id), batches)
		if err != nil {
			s.t.Errorf("%s: %v", dir, err)
		}
		copies = append(copies, c)
	}
	if len(copies) < min(len(s.Brokers()), 3) {
		s.t.Fatalf("%s: %d replicas %v", dir, len(copies), replicas)
	}
	return copies
}

// awaitNoStrays waits until no broker has the log of a partition that it has no replica of any
// more.
func (s *scene) awaitNoStrays(replicas map[string][]int32) {
	s.t.Helper()
	testcluster.Eventually(s.t, wait, func() error {
		for name, ids := range replicas {
			for i := range s.Brokers() {
				dir := filepath.Join(s.LogDir(i+1), name)
				if _, err := os.Stat(dir); err == nil && !slices.Contains(ids, s.NodeID(s.t, i+1)) {
					return fmt.Errorf("%s is still there, and the replicas are %v", dir, ids)
				}
			}
		}
		return nil
	})
}

// readLog reads the batches of a log directory in the order of their offsets.
func readLog(dir string) ([]record.Batch, error) {
	segments, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil {
		return nil, err
	}
	if len(segments) == 0 {
		return nil, errors.New("no segments in " + dir)
	}
	slices.Sort(segments)

	var batches []record.Batch
	for _, path := range segments {
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		// zeros may be written ahead of the end
		for len(data) >= record.HeaderSize && binary.BigEndian.Uint32(data[8:]) != 0 {
			b, rest, err := record.Split(data)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			batches = append(batches, b)
			data = rest
		}
	}
	return batches, nil
}

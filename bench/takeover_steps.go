package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"varve/internal/test/testwait"
)

// loseBrokers runs the chosen ones of the parts kill, term and stop, in this order and under one load.
func (r *takeoverRun) loseBrokers(parts takeoverChoice) error {
	placement, err := r.led(statelessTopic)
	if err != nil {
		return err
	}
	end, err := r.startLoad()
	if err != nil {
		return err
	}
	defer end()

	r.logf("the load begins")
	time.Sleep(r.load)
	r.figures["load"+takeoverMB], _ = r.outcome()

	if parts.kill {
		if err := r.loseController("kill", func(n *node) error { return n.down(n.kill) }); err != nil {
			return err
		}
		if !parts.term && !parts.stop {
			return nil
		}
		if err := r.replaceLost(placement); err != nil {
			return err
		}
		time.Sleep(*takeoverSettle)
	}

	if parts.term {
		if err := r.loseController("term", func(n *node) error { return n.down(n.stop) }); err != nil {
			return err
		}
		if !parts.stop {
			return nil
		}
		time.Sleep(settleAfterTerm())
	}
	return r.replaceAll(end)
}

// settleAfterTerm is how long the load goes on between the parts term and stop.
func settleAfterTerm() time.Duration { return *takeoverSettle / 3 }

// loseController is the part kill or term. Only the other brokers are probed, so a write that the old leader still
// takes does not count.
func (r *takeoverRun) loseController(part string, end func(*node) error) error {
	victim, err := r.victim(true)
	if err != nil {
		return err
	}
	led, err := r.led(statelessTopic)
	if err != nil {
		return err
	}
	n, partitions := r.nodes[victim], led[victim].partitions
	successors := slices.Delete(r.addrs(), victim, victim+1)

	r.logf("%s: signal to broker %d, pid %d, which leads %d partitions", part, victim+1, n.pid, len(partitions))
	r.resetPause()
	err = r.timeWrites(part, successors, partitions, func() error {
		err := end(n)
		r.logf("%s: the process has ended", part)
		return err
	})
	if err != nil {
		return err
	}

	pause, err := r.awaitLoad()
	r.figures[part+longestPause] = pause.Seconds()
	r.logf("%s: the load has reached every partition again", part)
	return err
}

// timeWrites calls event, and meanwhile measures how long partitions need to take writes at the brokers at addrs.
func (r *takeoverRun) timeWrites(part string, addrs []string, partitions []int32, event func() error) error {
	began := time.Now()
	g, ctx := errgroup.WithContext(context.Background())
	g.Go(event)
	g.Go(func() error {
		took, err := r.writeTo(ctx, addrs, partitions, began)
		if err != nil {
			return err
		}

		first, middle, last := took.quantile(0)/1000, took.quantile(.5)/1000, took.quantile(1)/1000
		r.figures[part+medianWritable] = middle
		r.figures[part+untilWritable] = last
		r.logf("%s: the partitions take writes: first %.2f s, median %.2f s, all %.2f s", part, first, middle, last)

		err = awaitReadable(ctx, addrs, statelessTopic, partitions)
		r.figures[part+untilReadable] = time.Since(began).Seconds()
		return err
	})
	return g.Wait()
}

// replaceLost starts the broker that is down on an empty disk, and moves every partition to where placement has it.
func (r *takeoverRun) replaceLost(placement []target) error {
	r.logf("a replacement starts on an empty disk")
	if err := r.wipeDown(); err != nil {
		return err
	}
	if err := runAll(r.nodesThatRun(false)); err != nil {
		return err
	}
	cl, err := r.connect()
	if err != nil {
		return err
	}
	defer cl.Close()

	// The controller's own balancing would move a few at a time, and might go on into the next part.
	var moves kadm.AlterPartitionAssignmentsReq
	for i, t := range placement {
		for _, partition := range t.partitions {
			moves.Assign(statelessTopic, partition, []int32{int32(i + 1)})
		}
	}
	r.logf("its partitions move back; the brokers have the pids %v", r.pids())
	ctx, cancel := context.WithTimeout(context.Background(), statelessTimeout)
	defer cancel()
	err = testwait.Retry(statelessTimeout, time.Second, func() error {
		moved, err := kadm.NewClient(cl).AlterPartitionAssignments(ctx, moves)
		return errors.Join(err, moved.Error())
	})
	if err != nil {
		return fmt.Errorf("the reassignment: %w", err)
	}

	err = testwait.Retry(statelessTimeout, time.Second, func() error { return r.checkPlacement(moves[statelessTopic]) })
	if err != nil {
		return fmt.Errorf("the reassignment: %w", err)
	}
	r.logf("the partitions are back")
	return nil
}

// checkPlacement returns an error unless each partition has the wanted replicas, and the first one leads.
func (r *takeoverRun) checkPlacement(wanted map[int32][]int32) error {
	cl, err := dial(r.nodes[0].addr)
	if err != nil {
		return err
	}
	defer cl.Close()
	md, err := cl.metadata(statelessTopic)
	if err != nil {
		return err
	}

	for _, p := range md.Topics[0].Partitions {
		if want := wanted[p.Partition]; !slices.Equal(p.Replicas, want) || p.Leader != want[0] {
			return fmt.Errorf("partition %d has leader %d of %v, want %v", p.Partition, p.Leader, p.Replicas, want)
		}
	}
	return nil
}

// replaceAll is the part stop. It ends the load when the brokers have stopped.
func (r *takeoverRun) replaceAll(endLoad func()) (err error) {
	r.logf("stop: SIGTERM to the pids %v", r.pids())
	r.figures["stop"+untilStopped], err = r.stopAll()
	if err != nil {
		return err
	}
	endLoad()
	r.logf("stop: all brokers have stopped")
	if err := r.wipeDown(); err != nil {
		return err
	}

	r.logf("stop: three brokers start on empty disks")
	return r.timeWrites("stop", r.addrs(), r.allPartitions(), func() error {
		err := runAll(r.nodes)
		r.logf("stop: the brokers are ready, with the pids %v", r.pids())
		return err
	})
}

// wipeDown empties the disks of the brokers that do not run.
func (r *takeoverRun) wipeDown() error {
	for _, n := range r.nodesThatRun(false) {
		if err := os.RemoveAll(n.logDir()); err != nil {
			return err
		}
	}
	return nil
}

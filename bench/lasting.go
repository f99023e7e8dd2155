package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// turnTries is how often a measurement is begun anew that fails.
const turnTries = 3

// warmPaced is how long Kafka's JVMs take small requests between two runs of big ones while they
// warm up.
const warmPaced = 20 * time.Second

// A lasting cluster serves all runs of a measure, for three JVMs on a small machine need minutes of
// work until they are as fast as they get. Its processes stand still while others are measured.
type lasting struct {
	*clusterRun
	topics int // made so far
}

// startLasting starts a cluster of each system of a measure that lasts, and lets those of Kafka
// work for a while.
func (o options) startLasting(base string, m measure) (all map[string]*lasting, err error) {
	all = map[string]*lasting{}
	for _, name := range m.systems {
		dir, err := tempDir(base, name)
		if err != nil {
			return all, err
		}
		r, err := o.startCluster(dir, name)
		if err != nil {
			return all, err
		}
		l := &lasting{clusterRun: r}
		all[name] = l

		// The JVMs compile what they run often.
		for begun := time.Now(); strings.HasPrefix(name, "kafka") && time.Since(begun) < o.warm; {
			err := l.withTopic(func(topic string, targets []target) error {
				if err := saturate(targets, topic, 4, 5, newBatch(bigBatch), 1e9); err != nil {
					return err
				}
				// many small requests take other ways through the JVM
				_, err := paced(targets, topic, 10e6, newBatch(smallBatch), warmPaced)
				return err
			})
			if err != nil {
				return all, err
			}
		}

		// It stands still while others are measured.
		if err := l.signal(syscall.SIGSTOP); err != nil {
			return all, err
		}
	}
	return all, nil
}

// endLasting ends the clusters.
func endLasting(all map[string]*lasting) error {
	var errs []error
	for _, l := range all {
		errs = append(errs, l.end()) // SIGKILL, which ends stopped processes, too
	}
	return errors.Join(errs...)
}

// turn lets the cluster run for one measurement.
func (l *lasting) turn(f func(*lasting) (figures, error)) (figures, error) {
	syscall.Sync() // what the one before left to the page cache would be written in this one's time
	if err := l.signal(syscall.SIGCONT); err != nil {
		return nil, err
	}
	var got figures
	var err error

	// The brokers have given each other up while they stood still, and need a session to recover.
	// Even then, Kafka's sometimes do not know a topic that they have just made.
	for range turnTries {
		time.Sleep(sessions)
		if got, err = f(l); err == nil {
			break
		}
		fmt.Printf("%s: failed, and is measured anew if there is a try left: %v\n", l.name, err)
	}
	return got, errors.Join(err, l.signal(syscall.SIGSTOP))
}

func (l *lasting) signal(s syscall.Signal) error {
	var errs []error
	for _, pid := range l.pids() {
		errs = append(errs, syscall.Kill(pid, s))
	}
	return errors.Join(errs...)
}

// withTopic calls f with a new topic and who leads what of it, and deletes the topic.
func (l *lasting) withTopic(f func(topic string, targets []target) error) error {
	l.topics++
	topic := fmt.Sprint("bench-", l.topics)
	if err := l.createReplicated(topic, rf3Partitions,
		map[string]*string{"file.delete.delay.ms": text("1000")}); err != nil {
		return err
	}
	targets, err := l.led(topic)
	if err != nil {
		return err
	}
	if err := f(topic, targets); err != nil {
		return err
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(l.nodes[0].addr))
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, err = kadm.NewClient(cl).DeleteTopic(ctx, topic)
	return err
}

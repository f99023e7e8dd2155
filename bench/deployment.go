package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A setup is what a load runs on.
type setup int

const (
	oneBroker setup = iota
	onSlowDisk
	onSlowStore
	threeBrokers
)

// isSimulated reports whether the setup has a slow disk or store, with which Varve is compared instead of Kafka.
func (s setup) isSimulated() bool { return s == onSlowDisk || s == onSlowStore }

// hardware is the system under which results have the limits of the disk or the store.
const hardware = "hardware"

// turnTimeout keeps a broker that hangs from holding up the other measures.
const turnTimeout = 3 * time.Minute

// A deployment is the brokers of one system. It serves all loads of a setup, because a JVM needs a
// minute of work to reach its speed.
type deployment struct {
	*run               // the only broker, or the first
	cluster *cluster   // nil for one broker
	store   *slowStore // nil unless onSlowStore
	disk    string     // a directory on the file system of the logs
	kafka   string     // the script that runs Kafka's tools
	topics  map[string][]target
	turns   int // begun so far
}

// deployments are those of the current setup, by system.
type deployments struct {
	options
	base    string
	on      setup
	running map[string]*deployment
}

// measure warms the systems of m up, and runs them in turns. One that fails has no figures, and is
// started anew for the next measure.
func (s *deployments) measure(m measure) result {
	r := result{measure: m, bySystem: map[string][]figures{}}
	if s.running == nil || s.on != m.load.on {
		r.err = s.end()
		s.on, s.running = m.load.on, map[string]*deployment{}
	}
	fail := func(name string, err error) {
		r.err = errors.Join(r.err, fmt.Errorf("%s on %s: %w", m.name, name, err), s.remove(name))
		delete(r.bySystem, name)
	}
	for _, name := range m.systems {
		if err := s.prepare(name, &r); err != nil {
			fail(name, err)
		}
	}

	for pair := range s.pairs {
		record := func(name string, d *deployment, l *load) {
			f, err := s.turn(d, l)
			if err != nil {
				fail(name, err)
				return
			}
			r.bySystem[name] = append(r.bySystem[name], f)
			fmt.Printf("%s %d/%d %s %v\n", m.name, pair+1, s.pairs, name, f)
		}
		order := slices.Clone(m.systems)
		if sideOf(pair) == 1 {
			slices.Reverse(order)
		}
		for _, name := range order {
			if d := s.running[name]; d != nil {
				record(name, d, m.load)
			}
		}
		if d := s.running[m.systems[0]]; d != nil && m.load.limits != nil {
			record(hardware, d, &load{turn: m.load.limits})
		}
	}
	return r
}

// prepare starts a system unless it runs, and warms it up on the load of r.
func (s *deployments) prepare(name string, r *result) (err error) {
	l := r.measure.load
	cold := l.cold
	d := s.running[name]
	if d == nil {
		if d, err = s.start(name); err != nil {
			return err
		}
		s.running[name] = d
		cold = max(cold, 2)
	}
	if l.on == onSlowStore || l.restarts { // each turn restarts the broker
		return nil
	}

	turn := func() (figures, error) { return s.turn(d, l) }
	if _, err = turn(); kerr.IsRetriable(err) { // the followers of a new topic may not fetch yet
		_, err = turn()
	}
	if err != nil || !strings.HasPrefix(name, "kafka") {
		return err
	}
	warm := s.warm
	if l.queue { // these loads repeat a single kind of request
		warm = warm * 2 / 3
	}
	least := time.Duration(cold) * warm
	r.warmUp, err = warmUp(turn, least, max(warm, least+warm/2))
	fmt.Printf("%s: warm-up of %s: %s\n", r.measure.name, name, r.warmUp)
	return err
}

// turn runs a load once. It leaves no dirty pages, which the next turn would have to wait for.
func (s *deployments) turn(d *deployment, l *load) (figures, error) {
	d.turns++
	bytesPerSecond := 100e6
	if l.queue {
		bytesPerSecond = 10e6
	}
	if err := pretouch(s.base, min(s.pretouchMB*1e6, int64(bytesPerSecond*s.length.Seconds()))); err != nil {
		return nil, err
	}
	defer syscall.Sync()

	var f figures
	done := make(chan error, 1)
	go func() {
		var err error
		f, err = l.turn(d)
		done <- err
	}()
	select {
	case err := <-done:
		return f, err
	case <-time.After(turnTimeout + 2*s.length):
		return nil, errors.New("the turn timed out")
	}
}

func (s *deployments) start(name string) (*deployment, error) {
	dir, err := tempDir(s.base, name)
	if err != nil {
		return nil, err
	}
	d := &deployment{disk: dir, kafka: s.kafka, topics: map[string][]target{},
		run: &run{dir: dir, system: systems(s.varve, s.kafka)[name], size: s.sizeMB * 1e6, length: s.length}}
	switch s.on {
	case oneBroker:
		d.broker, err = d.system.start(dir)
	case onSlowDisk:
		d.broker, d.disk, err = startVarveOnSlowDisk(s.varve, dir)
	case onSlowStore:
		d.broker, d.store, err = startVarveOnSlowStore(s.varve, dir)
	case threeBrokers:
		if d.cluster, err = clusterSystems(s.varve, s.kafka)[name](dir); err == nil {
			d.broker = d.cluster.nodes[0].broker
		}
	}
	return d, err
}

// remove ends a system if it runs, and deletes its data.
func (s *deployments) remove(name string) error {
	d := s.running[name]
	if d == nil {
		return nil
	}
	delete(s.running, name)
	end := d.stop
	if d.cluster != nil {
		end = d.cluster.end
	} else if strings.HasPrefix(name, "kafka") {
		end = d.kill
	}
	return errors.Join(end(), os.RemoveAll(d.dir))
}

func (s *deployments) end() (err error) {
	for name := range s.running {
		err = errors.Join(err, s.remove(name))
	}
	return err
}

// brokers are those that run.
func (d *deployment) brokers() (all []*broker) {
	if d.cluster == nil {
		return []*broker{d.broker}
	}
	for _, n := range d.cluster.nodes {
		if n.broker != nil {
			all = append(all, n.broker)
		}
	}
	return all
}

func (d *deployment) pids() (pids []int) {
	for _, b := range d.brokers() {
		pids = append(pids, b.pid)
	}
	return pids
}

// cpu returns the seconds that the brokers and their Postgres have used.
func (d *deployment) cpu() float64 {
	postgres := d.postgresPid
	if d.cluster != nil {
		postgres = d.cluster.pgPid
	}
	if postgres == 0 {
		return cpuTogether(d.pids())
	}
	return cpuTogether(d.pids()) + familySeconds(postgres)
}

// metrics returns the sums over the brokers, which have to be Varve's.
func (d *deployment) metrics() (map[string]float64, error) {
	sums := map[string]float64{}
	for _, b := range d.brokers() {
		values, err := metricsOf(b.http)
		if err != nil {
			return nil, err
		}
		for name, value := range values {
			sums[name] += value
		}
	}
	return sums, nil
}

// topic creates a topic on first use, and returns who leads its partitions.
func (d *deployment) topic(name string, partitions int, extra map[string]*string) (targets []target, err error) {
	if known := d.topics[name]; known != nil {
		return known, nil
	}
	if d.cluster == nil {
		configs := map[string]*string{}
		maps.Copy(configs, d.system.topic)
		maps.Copy(configs, extra)
		targets, err = alone(d.addr, partitions), createTopic(d.addr, name, partitions, configs)
	} else if err = d.cluster.createReplicated(name, partitions, extra); err == nil {
		targets, err = d.cluster.led(name)
	}
	d.topics[name] = targets
	return targets, err
}

func (b *broker) deleteTopic(name string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.addr))
	if err != nil {
		return err
	}
	defer cl.Close()
	_, err = kadm.NewClient(cl).DeleteTopic(context.Background(), name)
	time.Sleep(500 * time.Millisecond) // brokers remove the files in the background
	return err
}

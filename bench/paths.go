package main

import (
	_ "embed"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/internal/config"
	"varve/internal/test/testcluster"
)

const (
	pathRate, pathBatch = 20e6, 16 // bytes a second, and records of 1 KiB

	pathP50, pathP99   = ": acknowledgement p50, ms", ": acknowledgement p99, ms"
	pathBytes, pathCPU = ": MB/s between brokers", ": % of a core"
	pathPuts, pathGets = ": PUTs a second", ": GETs a second"
	pathBeside         = ": p50 of a direct topic beside it, ms"
	pathFallbacks      = ": partitions in fallback"
	pathSpread         = ": MB/s between brokers, with 1,000 partitions"
)

// pathProducers are the libraries, with their default settings and with those of bucketpath.Advice.
var pathProducers = []struct {
	figure string
	run    func(o options, addr, topic string, settings []string) (mbPerSecond float64, _ error)
	tuned  string
}{
	{": Java, MB/s", produceWithJava, ""},
	{": Java tuned, MB/s", produceWithJava, tunedJava},
	{": librdkafka, MB/s", produceWithLibrdkafka, ""},
	{": librdkafka tuned, MB/s", produceWithLibrdkafka, "linger.ms=100"},
	{": franz-go, MB/s", produceWithFranz, ""},
	{": franz-go tuned, MB/s", produceWithFranz, "tuned"},
}

func pathsMeasure() measure {
	shown := []string{pathP50, pathP99, pathBytes, pathSpread, pathPuts, pathGets, pathCPU, pathBeside, pathFallbacks}
	for _, p := range pathProducers {
		shown = append(shown, p.figure)
	}
	return measure{name: "paths", systems: []string{"varve"}, operation: &operation{run: measurePaths, shown: shown},
		about: "replication between three racks, directly and through the bucket"}
}

type pathRun struct {
	options
	*cluster
	path     string
	requests requestCount
	figures  figures
}

func measurePaths(o options, dir string, report func(figures)) error {
	for range o.pairs {
		f := figures{}
		for _, path := range []string{"direct", "bucket"} {
			own, err := tempDir(dir, path)
			if err == nil {
				err = errors.Join((&pathRun{options: o, path: path, figures: f}).measure(own), os.RemoveAll(own))
			}
			if err != nil {
				return fmt.Errorf("%s: %w", path, err)
			}
		}
		report(f)
	}
	return nil
}

// observe counts a request, and slows it down.
func (r *pathRun) observe(req *http.Request) {
	if req.Method != http.MethodPut {
		r.requests.gets.Add(1)
		return
	}
	r.requests.puts.Add(1)
	slowPuts(req)
}

// slowPuts has the PUTs of a slow store take 100 ms in all.
func slowPuts(req *http.Request) {
	if req.Method == http.MethodPut {
		time.Sleep(100*time.Millisecond - storeDelay)
	}
}

func (r *pathRun) measure(dir string) (err error) {
	store, err := startFailingStore(dir, r.observe)
	if err != nil {
		return err
	}
	defer store.stop()
	r.cluster, err = startVarveClusterOn(r.varve, dir, store.bucketURL(), "broker.rack: {id}\n", store.env()...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.end()) }()

	path := map[string]*string{config.ReplicationPath: &r.path}
	if err := errors.Join(r.createReplicated("paced", 100, path), r.createReplicated("beside", 3, nil),
		r.createReplicated("clients", 12, path), pretouch(dir, r.pretouchMB*1e6)); err != nil {
		return err
	}
	f, err := r.pace("paced", 3*r.length)
	if err = errors.Join(err, r.createReplicated("spread", 1000, path)); err != nil {
		return err
	}
	spread, err := r.pace("spread", r.length)
	f[pathSpread] = spread[pathBytes]

	for i := 0; i < len(pathProducers) && err == nil; i++ {
		p := pathProducers[i]
		f[p.figure], err = p.run(r.options, r.nodes[0].addr, "clients", strings.Fields(p.tuned))
	}
	for name, value := range f {
		r.figures[r.path+name] = value
	}
	return err
}

// pace writes pathRate to a topic, and a little to a direct one.
func (r *pathRun) pace(topic string, length time.Duration) (figures, error) {
	targets, err := r.led(topic)
	others, othersErr := r.led("beside")
	if err := errors.Join(err, othersErr); err != nil {
		return nil, err
	}
	addrs := []string{r.nodes[0].addr, r.nodes[1].addr, r.nodes[2].addr}
	if _, err := paced(targets, topic, pathRate, newBatch(pathBatch), 2*time.Second); err != nil { // warms up
		return nil, err
	}

	var beside latencies
	var group errgroup.Group
	before, beforeErr := testcluster.BytesBetween(r.pids(), addrs)
	puts, gets, usage := r.requests.puts.Load(), r.requests.gets.Load(), begin(r.pids()...)
	group.Go(func() (err error) {
		beside, err = paced(others, "beside", 50*float64(len(newBatchOf(1, 1))), newBatchOf(1, 1), length)
		return err
	})
	l, err := paced(targets, topic, pathRate, newBatch(pathBatch), length)
	_, cpu := usage.end()
	after, afterErr := testcluster.BytesBetween(r.pids(), addrs)
	if err := errors.Join(err, group.Wait(), beforeErr, afterErr); err != nil {
		return nil, err
	}

	s := length.Seconds()
	f := figures{pathP50: l.quantile(.5), pathP99: l.quantile(.99), pathBeside: beside.quantile(.5),
		pathBytes: float64(after-before) / 1e6 / s, pathCPU: 100 * cpu / s,
		pathPuts: float64(r.requests.puts.Load()-puts) / s, pathGets: float64(r.requests.gets.Load()-gets) / s}
	for _, n := range r.nodes {
		fallen, failed := testcluster.ReadMetric(n.http, `varve_replication_path_partitions{path="fallback"}`)
		f[pathFallbacks], err = f[pathFallbacks]+fallen, errors.Join(err, failed)
	}
	return f, err
}

const pathsHeading = "\n## Replication paths\n"

//go:embed paths.tmpl
var pathsText string

// renderPaths returns what follows pathsHeading.
func (p *page) renderPaths() (string, error) {
	return p.renderSideBySide(pathsText, p.paths, "direct", "bucket")
}

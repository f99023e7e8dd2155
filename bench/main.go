package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

type options struct {
	varve, kafka   string
	measures       string
	systems        string
	pairs          int
	sustainedPairs int
	sizeMB         int64
	length         time.Duration
	dir            string
	out            string
	pretouchMB     int64
	warm           time.Duration
	history        *history // made when a measure needs it
	clusterOptions
}

// clusterOptions are those of the measures with three brokers.
type clusterOptions struct {
	failoverPartitions, failoverKafka int
	probeInterval                     time.Duration
	rejoinMB                          string
	pgPartitions                      int
	electPartitions, electKafka       int
}

func (o *clusterOptions) flags() {
	flag.IntVar(&o.failoverPartitions, "failover-partitions", 1000,
		"partitions of Varve's in failover, cleanstop and sigstop")
	flag.IntVar(&o.failoverKafka, "failover-kafka-partitions", 300, "the same of Kafka's")
	flag.DurationVar(&o.probeInterval, "probe-interval", 50*time.Millisecond, "how often a partition is probed there")
	flag.StringVar(&o.rejoinMB, "rejoin", "1024", "comma-separated MB in the bucket when a broker rejoins, growing")
	flag.IntVar(&o.pgPartitions, "pgload-partitions", 10_000, "partitions of pgload")
	flag.IntVar(&o.electPartitions, "elect-partitions", 10_000, "partitions of Varve's in elect-10k")
	flag.IntVar(&o.electKafka, "elect-kafka-partitions", 1000, "the same of Kafka's")
}

func main() {
	// Loads repeat one batch, which brokers would compress to almost nothing in the bucket.
	_ = os.Setenv("VARVE_TIER_COMPRESSION", "none") // the name is valid

	o := options{history: &history{}}
	flag.StringVar(&o.varve, "varve", "bin/varve", "the varve binary")
	flag.StringVar(&o.kafka, "kafka", "testdata/kafka/kafka.sh", "the script that runs the reference Kafka")
	flag.StringVar(&o.measures, "measures", "",
		"comma-separated measures, or a section: headline, sustained, codecs, queues, operations "+
			"(default: docs/benchmarks.md)")
	flag.StringVar(&o.systems, "systems", "", "comma-separated systems (default: all of the measure)")
	flag.IntVar(&o.pairs, "pairs", 5, "runs of each system, alternating (sustained loads: 3 unless it is given)")
	flag.Int64Var(&o.sizeMB, "size", 2048, "MB that a saturating run moves; a replay reads half as many")
	flag.DurationVar(&o.length, "length", 0,
		"length of a timed run (default 10s; 1m for sustained loads, 2s for other loads)")
	flag.StringVar(&o.dir, "dir", os.TempDir(), "where data directories are made; a real disk, not tmpfs")
	flag.StringVar(&o.out, "out", "", "write the page to this file, and its charts to pictures/ beside it")
	flag.Int64Var(&o.pretouchMB, "pretouch", 6144, "MB of page cache made real before each run, at most")
	flag.DurationVar(&o.warm, "warm", 30*time.Second,
		"max warm-up of Kafka on a load; a cold JVM gets 2 to 3.5 times that. For sustained loads it is the least")
	compare := flag.String("compare", "", "comma-separated varve binaries that run sustained loads in short turns "+
		"(default: -measures "+comparedMeasures+" -pairs 3 -length 6s)")
	list := flag.Bool("list", false, "describe the measures")
	disk := flag.String("serve-disk", "", "internal: serve the simulated disk in this directory")
	o.clusterOptions.flags()
	o.history.opt.flags()
	flag.Parse()
	o.sustainedPairs = defaultSustainedPairs
	if isFlagSet("pairs") {
		o.sustainedPairs = o.pairs
	}

	var err error
	switch {
	case *list:
		for _, m := range allMeasures() {
			fmt.Printf("%s (%s)\n    %s\n", m.name, strings.Join(m.systems, ", "), m.about)
		}
	case *disk != "":
		err = serveDisk(*disk)
	case *compare != "":
		if !isFlagSet("pairs") {
			o.pairs = comparedPairs
		}
		err = o.compare(strings.Split(*compare, ","))
	default:
		err = o.run()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func isFlagSet(name string) (set bool) {
	flag.Visit(func(f *flag.Flag) { set = set || f.Name == name })
	return set
}

func (o options) run() (err error) {
	measures, err := o.selected()
	if err != nil {
		return err
	}
	base, err := tempDir(o.dir, "varve-bench")
	if err != nil {
		return err
	}
	defer os.RemoveAll(base)
	defer func() { err = errors.Join(err, o.history.end()) }()

	// Ctrl-C runs no deferred calls. Without this, brokers and gigabytes would stay behind.
	go endOnSignal(base)

	shared := &deployments{options: o, base: base}
	shared.length = cmp.Or(o.length, 2*time.Second)
	length := o.length
	o.length = cmp.Or(o.length, 10*time.Second)
	defer func() { err = errors.Join(err, shared.end()) }()

	p := newPage(shared.options)
	for _, m := range measures {
		began := time.Now()
		var r result
		if m.sustained != nil {
			r = o.measureSustained(base, m, length)
			p.sustained = append(p.sustained, r)
			if m.sustained.countsDevice {
				fmt.Println(o.aboutDevice())
			}
		} else if m.load != nil {
			r = shared.measure(m)
			p.rows = append(p.rows, r)
		} else {
			err = errors.Join(err, shared.end())
			var failed error
			r, failed = o.measure(base, m)
			r.err = failed
			if own := map[string]*[]result{registryMeasure: &p.registry, tablesMeasure: &p.tables, agedMeasure: &p.aged,
				mirrorMeasure().name: &p.mirror, pathsMeasure().name: &p.paths,
				producersMeasure().name: &p.producers}[m.name]; own != nil {
				*own = append(*own, r)
			} else if m.operation != nil && m.operation.name != "" { // the others stand in their features' pages
				p.rows = append(p.rows, r)
			}
		}

		fmt.Printf("%s%s took %.0f s\n\n", r.table(), m.name, time.Since(began).Seconds())
		if r.err != nil && !errors.Is(r.err, errNoSimulatedDisk) {
			err = errors.Join(err, r.err)
		}
		// After each measure, so that an interrupted run leaves its results.
		if o.out != "" && (m.load != nil || m.operation != nil || m.sustained != nil) {
			err = errors.Join(err, p.write(o.out))
		}
	}
	return err
}

// selected returns the measures that were asked for, each with the systems that were asked for.
func (o options) selected() ([]measure, error) {
	if o.pairs < 1 {
		return nil, errors.New("-pairs must be at least 1")
	}
	all, isSection := map[string][]measure{"": pageMeasures(), "sustained": sustained(), "codecs": codecLoads(),
		"headline": headlineMeasures(), "queues": queues(), "operations": operations()}[o.measures]
	if !isSection {
		all = allMeasures()
		names := strings.Split(o.measures, ",")
		for _, name := range names {
			if !slices.ContainsFunc(all, func(m measure) bool { return m.name == name }) {
				return nil, fmt.Errorf("unknown measure %q: see -list", name)
			}
		}
		all = slices.DeleteFunc(all, func(m measure) bool { return !slices.Contains(names, m.name) })
	}

	var selected []measure
	for _, m := range all {
		m.systems = o.chosen(m.systems)

		// A measure of brokers side by side has nothing to compare unless both were chosen.
		if len(m.systems) > 1 || len(m.systems) == 1 && m.together == nil {
			selected = append(selected, m)
		}
	}
	if len(selected) == 0 {
		return nil, errors.New("no measure of -measures runs a system of -systems")
	}
	return selected, nil
}

// measure runs the systems of m alternately.
func (o options) measure(base string, m measure) (result, error) {
	if m.operation != nil {
		return o.measureOperation(base, m)
	}
	r := result{measure: m, bySystem: map[string][]figures{}}
	once := func(name string) (figures, error) { return o.once(base, m, name) }

	for pair := range o.runsOf(m) {
		// Brokers that run side by side give their figures all at once.
		if m.together != nil {
			all, err := o.onceTogether(base, m)
			if err != nil {
				return r, fmt.Errorf("%s: %w", m.name, err)
			}
			once = func(name string) (figures, error) { return all[slices.Index(m.systems, name)], nil }
		}

		for _, name := range m.systems {
			f, err := once(name)
			if err != nil {
				return r, fmt.Errorf("%s on %s: %w", m.name, name, err)
			}
			r.bySystem[name] = append(r.bySystem[name], f)
			fmt.Printf("%s %d/%d %s %v\n", m.name, pair+1, o.runsOf(m), name, f)
		}
	}
	return r, nil
}

// chosen are those of a measure's systems that were asked for.
func (o options) chosen(systems []string) []string {
	if o.systems == "" {
		return systems
	}
	return slices.DeleteFunc(slices.Clone(systems),
		func(s string) bool { return !slices.Contains(strings.Split(o.systems, ","), s) })
}

// once measures one freshly started broker, or cluster, in a directory of its own.
func (o options) once(base string, m measure, name string) (figures, error) {
	if m.inProcess != nil {
		return m.inProcess()
	}
	if m.history != nil {
		return o.onHistory(base, m)
	}

	dir, err := tempDir(base, name)
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := pretouch(dir, o.pretouchMB*1e6); err != nil {
		return nil, err
	}
	if m.three != nil {
		return o.onceCluster(dir, m, name)
	}

	r, err := o.startRun(dir, name)
	if err != nil {
		return nil, err
	}
	f, err := m.run(r)
	if r.broker == nil { // it was stopped and did not come back
		return f, err
	}
	if stopErr := r.stop(); err == nil && stopErr != nil {
		err = fmt.Errorf("stopping: %w", stopErr)
	}
	return f, err
}

// onceTogether measures a freshly started broker of each system of m, while all of them run.
func (o options) onceTogether(base string, m measure) (all []figures, err error) {
	parent, err := tempDir(base, m.name)
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(parent)

	var runs []*run
	for _, name := range m.systems {
		dir, failed := tempDir(parent, name)
		if failed != nil {
			return nil, failed
		}
		r, failed := o.startRun(dir, name)
		if failed != nil {
			return nil, fmt.Errorf("%s: %w", name, failed)
		}
		defer func() { err = errors.Join(err, r.stop()) }()
		runs = append(runs, r)
	}

	// The brokers have started by now, so the measure itself gets all of the touched memory.
	if err := pretouch(parent, o.pretouchMB*1e6); err != nil {
		return nil, err
	}
	return m.together(runs)
}

// startRun starts one broker of the system with that name.
func (o options) startRun(dir, name string) (*run, error) {
	sys, ok := systems(o.varve, o.kafka)[name]
	if !ok {
		return nil, fmt.Errorf("unknown system %q", name)
	}
	b, err := sys.start(dir)
	if err != nil {
		return nil, err
	}
	return &run{broker: b, dir: dir, system: sys, size: o.sizeMB * 1e6, length: o.length}, nil
}

func (o options) onceCluster(dir string, m measure, name string) (figures, error) {
	c, err := o.startCluster(dir, name)
	if err != nil {
		return nil, err
	}
	f, err := m.three(c)
	return f, errors.Join(err, c.end())
}

func (o options) startCluster(dir, name string) (*clusterRun, error) {
	start, ok := clusterSystems(o.varve, o.kafka)[name]
	if !ok {
		return nil, fmt.Errorf("unknown system %q", name)
	}
	c, err := start(dir)
	if err != nil {
		return nil, err
	}
	return &clusterRun{cluster: c, name: name, size: o.sizeMB * 1e6, length: o.length, opt: o.clusterOptions}, nil
}

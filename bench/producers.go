package main

import (
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/internal/config"
)

const (
	lightRate        = 200 // records a second
	lightRecordBytes = 100
	lightWarmUp      = 5 * time.Second  // of the load, which is not counted
	lightTimeout     = 30 * time.Second // after which a client gives a record up

	lightP50, lightP99, lightFailed = "p50 ms", "p99 ms", "failed %"
)

// A lightProducer is a library with its settings, and the number of partitions that it writes to.
type lightProducer struct {
	name       string
	run        func(lightLoad) (latencies, error)
	partitions int
	settings   string
}

// lightProducers follow each choice of bucketpath.Advice.
var lightProducers = []lightProducer{
	{"Java tuned", paceWithJava, 200, tunedJava},
	{"franz-go tuned", paceWithFranz, 200, ""},
	{"librdkafka", paceWithLibrdkafka, 200, "enable.idempotence=true"},
	{"librdkafka, `sticky.partitioning.linger.ms=1000`", paceWithLibrdkafka, 200,
		"enable.idempotence=true sticky.partitioning.linger.ms=1000"},
	{"librdkafka, `enable.idempotence=false`", paceWithLibrdkafka, 200, "enable.idempotence=false"},
	{"librdkafka, 20 partitions", paceWithLibrdkafka, 20, "enable.idempotence=true"},
	{"librdkafka, 4 partitions", paceWithLibrdkafka, 4, "enable.idempotence=true"},
}

func (p lightProducer) topic() string { return fmt.Sprint("light-", p.partitions) }

// row ends the names of the producer's figures.
func (p lightProducer) row(keys string) string { return ": " + p.name + ", " + keys }

func producersMeasure() measure {
	var shown []string
	for _, p := range lightProducers {
		shown = append(shown, p.row(keyed), p.row(keyless))
	}
	return measure{name: "producers", systems: []string{"varve"},
		operation: &operation{run: measureProducers, shown: shown},
		about:     "client libraries with a light load on 200 partitions of one broker, on the bucket path"}
}

func measureProducers(o options, dir string, report func(figures)) (err error) {
	store, err := startFailingStore(dir, slowPuts)
	if err != nil {
		return err
	}
	defer store.stop()
	settings := []string{"listeners=PLAINTEXT://127.0.0.1:0", "varve.bucket.url=" + store.bucketURL()}
	b, err := startVarve(o.varve, dir, settings, store.env()...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.stop()) }()

	err = createLightTopics(b.addr)
	if err != nil {
		return err
	}
	load := lightLoad{addr: b.addr, records: int((lightWarmUp + 3*o.length).Seconds() * lightRate),
		kafka: o.kafka, javaSource: filepath.Join(dir, "Paced.java")}
	err = os.WriteFile(load.javaSource, pacedJavaSource, 0o600)
	if err != nil {
		return err
	}

	for range o.pairs {
		f, err := runLightProducers(load)
		if err != nil {
			return err
		}
		report(f)
	}
	return nil
}

func createLightTopics(addr string) error {
	partitions := map[string]int{}
	for _, p := range lightProducers {
		partitions[p.topic()] = p.partitions
	}

	strict := map[string]*string{config.ReplicationPath: text("bucket"), config.ReplicationFallback: text("none")}
	for topic, n := range partitions {
		err := createTopic(addr, topic, n, strict)
		if err != nil {
			return err
		}
	}
	return nil
}

// runLightProducers runs all at once, with keys and without.
func runLightProducers(base lightLoad) (figures, error) {
	var group errgroup.Group
	results := make(chan figures, 2*len(lightProducers))
	for i, p := range lightProducers {
		for _, keys := range []string{keyed, keyless} {
			load := base
			load.topic, load.keys = p.topic(), keys
			load.settings = append(strings.Fields(p.settings), fmt.Sprintf("client.id=light-%d-%s", i, keys))
			group.Go(func() error {
				each, err := p.run(load)
				if err != nil {
					return fmt.Errorf("%s, %s: %w", p.name, keys, err)
				}
				results <- lightFigures(p.row(keys), each)
				return nil
			})
		}
	}
	err := group.Wait()
	close(results)

	all := figures{}
	for f := range results {
		maps.Copy(all, f)
	}
	return all, err
}

// lightFigures summarizes the latency of each record, in the order of sending. It is negative for one that has failed.
func lightFigures(row string, each latencies) figures {
	counted := each[int(lightWarmUp.Seconds()*lightRate):]
	acknowledged := slices.DeleteFunc(slices.Clone(counted), func(took time.Duration) bool { return took < 0 })

	f := figures{lightFailed + row: 100 * float64(len(counted)-len(acknowledged)) / float64(len(counted))}
	if len(acknowledged) > 0 {
		f[lightP50+row], f[lightP99+row] = acknowledged.quantile(.5), acknowledged.quantile(.99)
	}
	return f
}

const producersHeading = "\n### Producers on many partitions\n"

//go:embed producers.tmpl
var producersText string

// renderProducers returns what follows producersHeading.
func (p *page) renderProducers() (string, error) {
	return p.renderSideBySide(producersText, p.producers, lightP50, lightP99, lightFailed)
}

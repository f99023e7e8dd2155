package main

import (
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"varve/internal/config"
	"varve/internal/test/testwait"
)

var mirrorPartitions = flag.Int("mirror-partitions", 1000, "partitions of the topic whose lag the measure mirror takes")

const (
	mirrorRate    = 10_000 // records of 1,000 bytes, a second
	mirrorTimeout = 10 * time.Minute

	catchUpRate, catchUpCPU       = ": catch-up MB/s", ": catch-up CPU s/GB"
	mirrorLag, mirrorCPU          = ": lag p99 ms at 10 MB/s", ": % of a core at 10 MB/s"
	mirrorMemory                  = ": peak memory MB"
	mirrorProduce                 = ": producers into the same broker, MB/s"
	mirrorResume                  = ": s from a restarted broker's readiness to the next copied record"
	mirrorPromote, mirrorFailover = ": s to promote 100 partitions, without quiet time", ": s to fail 100 over"
)

func mirrorMeasure() measure {
	return measure{name: "mirror", systems: []string{"varve"}, operation: &operation{run: measureMirror,
		shown: []string{catchUpRate, catchUpCPU, mirrorLag, mirrorCPU, mirrorMemory, mirrorProduce, mirrorResume,
			mirrorPromote, mirrorFailover}},
		about: "a mirror of Kafka, beside MirrorMaker 2 into the same broker. CPU is that of broker and MirrorMaker"}
}

func measureMirror(o options, dir string, report func(figures)) (err error) {
	if err := os.Mkdir(filepath.Join(dir, "kafka"), 0o700); err != nil {
		return err
	}
	source, err := startKafka(o.kafka, filepath.Join(dir, "kafka"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, source.stop()) }()
	producer, err := kgo.NewClient(kgo.SeedBrokers(source.addr), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(16<<10), kgo.RecordPartitioner(kgo.StickyPartitioner()))
	if err != nil {
		return err
	}
	defer producer.Close()
	m := mirrorRun{options: o, source: source.addr, producer: producer, records: min(o.sizeMB, 2000) * 1000}
	err = errors.Join(createTopic(source.addr, "history", 8, nil), m.produce("history", int(m.records)),
		createTopic(source.addr, "promoted", 100, nil), createTopic(source.addr, "failed", 100, nil))
	for turn := 0; turn < o.pairs && err == nil; turn++ {
		f := figures{}
		for _, name := range []string{"Varve", "MirrorMaker"} {
			err = errors.Join(err, m.measure(name, filepath.Join(dir, fmt.Sprint(name, turn)), f))
		}
		if err == nil {
			report(f)
		}
	}
	return err
}

type mirrorRun struct {
	options
	source   string
	producer *kgo.Client
	records  int64 // of the topic history
}

func (m mirrorRun) produce(topic string, n int) error {
	failed := kgo.AbortingFirstErrPromise(m.producer)
	for range n {
		value := make([]byte, 0, 1100)
		for len(value) < 1000 {
			value = append(value, account(rand.IntN(1e6)).Value...)
		}
		m.producer.Produce(context.Background(), &kgo.Record{Topic: topic, Value: value[:1000]}, failed.Promise())
	}
	return failed.Err()
}

// start begins to copy. It returns MirrorMaker's process, or nil.
func (m mirrorRun) start(name, dir, target, topics string) (*exec.Cmd, error) {
	file, text := filepath.Join(dir, "prod.properties"), "bootstrap.servers="+m.source
	if name == "Varve" {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			return nil, err
		}
		return nil, exec.Command(m.varve, "mirror", "create", "prod", "--prefix", "prod.", "--include", topics,
			"--brokers", target).Run()
	}
	text = fmt.Sprintf("clusters=prod,b\nprod.%s\nb.bootstrap.servers=%s\nprod->b.enabled=true\ntopics=%s\n",
		text, target, topics) + "tasks.max=2\n"
	for _, of := range []string{"", "config.storage.", "offset.storage.", "status.storage.", "checkpoints.topic.",
		"heartbeats.topic.", "offset-syncs.topic."} {
		text += of + "replication.factor=1\n"
	}
	cmd := exec.Command(clientsScript, "mirror", file)
	cmd.Env = append(cmd.Environ(), "_JAVA_OPTIONS=-Xmx2g -XX:TieredStopAtLevel=4") // the script's are for short runs
	return cmd, errors.Join(os.WriteFile(file, []byte(text), 0o600), cmd.Start())
}

func (m mirrorRun) measure(name, dir string, f figures) (err error) {
	live := filepath.Base(dir)
	if err := errors.Join(os.Mkdir(dir, 0o700), createTopic(m.source, live, *mirrorPartitions, nil)); err != nil {
		return err
	}
	target, _, err := startVarveOnSlowStore(m.varve, dir, "varve.console.local.enable=true",
		config.MirrorSources+"="+dir)
	if err != nil {
		return err
	}
	defer func() {
		_, deleted := kadm.NewClient(m.producer).DeleteTopic(context.Background(), live)
		err = errors.Join(err, deleted, target.stop(), os.RemoveAll(dir))
	}()

	if err := pretouch(dir, m.pretouchMB*1e6); err != nil {
		return err
	}
	pids := []int{target.pid}
	if maker, err := m.start(name, dir, target.addr, "history|promoted|failed|"+live); err != nil {
		return err
	} else if maker != nil {
		pids = append(pids, maker.Process.Pid)
		defer func() { _, _ = maker.Process.Kill(), maker.Wait() }() // it is killed
	}
	consumer, err := kgo.NewClient(kgo.SeedBrokers(target.addr), kgo.MetadataMinAge(time.Second))
	if err != nil {
		return err
	}
	defer consumer.Close()

	warm, err := awaitCopied(target.addr, "history", m.records/4) // which warms up
	usage := begin(pids...)
	_, restErr := awaitCopied(target.addr, "history", m.records)
	wall, cpu := usage.end()
	mb := float64(m.records-warm) / 1000
	if f[name+catchUpRate], f[name+catchUpCPU] = mb/wall, 1000*cpu/mb; err != nil || restErr != nil {
		return errors.Join(err, restErr)
	}

	consumer.AddConsumeTopics("prod." + live)
	_, err = m.follow(consumer, live, m.length)
	usage = begin(pids...)
	lags, restErr := m.follow(consumer, live, 6*m.length)
	if err != nil || restErr != nil {
		return errors.Join(err, restErr)
	}
	wall, cpu = usage.end()
	f[name+mirrorLag], f[name+mirrorCPU] = lags.quantile(.99), 100*cpu/wall
	for _, pid := range pids {
		f[name+mirrorMemory] += peakMB(pid)
	}
	if consumer.Close(); name != "Varve" {
		return nil
	}
	return m.operate(target, live, f)
}

// operate measures what only Varve's mirror has.
func (m mirrorRun) operate(target *broker, live string, f figures) error {
	timed := func(figure string, do func() error) func() error {
		return func() error {
			defer func(began time.Time) { f["Varve"+figure] = time.Since(began).Seconds() }(time.Now())
			return do()
		}
	}
	command := func(args ...string) func() error {
		return func() error {
			out, err := exec.Command(m.varve, append(args, "--brokers", target.addr)...).CombinedOutput()
			if err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		}
	}

	err := inOrder(
		timed(mirrorPromote, command("mirror", "promote", "prod", "prod.promoted", "--quiet-for", "0s")),
		timed(mirrorFailover, command("mirror", "failover", "prod", "prod.failed", "--no-confirm")),
		target.restart, func() error { return m.produce(live, 1) },
		timed(mirrorResume, func() error {
			_, err := awaitCopied(target.addr, live, int64(7*m.length.Seconds()*mirrorRate)+1)
			return err
		}),
		func() error { return createTopic(target.addr, "produced", 8, nil) },
		func() error { return pretouch(m.dir, m.pretouchMB*1e6) },
		timed(mirrorProduce, func() error {
			return saturate(alone(target.addr, 8), "produced", 4, 5, newBatch(16), m.records*1000)
		}))
	f["Varve"+mirrorProduce] = float64(m.records) / 1000 / f["Varve"+mirrorProduce]
	return err
}

func awaitCopied(addr, topic string, records int64) (copied int64, _ error) {
	target, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return 0, err
	}
	defer target.Close()
	err = testwait.Retry(mirrorTimeout, 100*time.Millisecond, func() error {
		ends, err := kadm.NewClient(target).ListEndOffsets(context.Background(), "prod."+topic)
		copied = 0
		if ends.Each(func(o kadm.ListedOffset) { copied += o.Offset }); copied < records {
			return errors.Join(err, fmt.Errorf("%d of %d records are copied", copied, records))
		}
		return nil
	})
	return copied, err
}

// follow produces to the source, and returns the time until each record is read from the copy.
func (m mirrorRun) follow(consumer *kgo.Client, topic string, length time.Duration) (lags latencies, _ error) {
	const steps = 20 // a second
	ctx, cancel := context.WithTimeout(context.Background(), mirrorTimeout)
	defer cancel()
	producing, ctx := errgroup.WithContext(ctx)
	n := int(length.Seconds() * steps)
	producing.Go(func() error {
		for i, began := 0, time.Now(); i < n; i++ {
			time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / steps)))
			producing.Go(func() error { return m.produce(topic, mirrorRate/steps) })
		}
		return nil
	})
	for len(lags) < n*mirrorRate/steps && ctx.Err() == nil {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { lags = append(lags, time.Since(r.Timestamp)) })
	}
	return lags, errors.Join(ctx.Err(), producing.Wait())
}

const mirrorHeading = "\n## Mirrors\n"

//go:embed mirror.tmpl
var mirrorText string

// renderMirror returns what follows mirrorHeading.
func (p *page) renderMirror() (string, error) {
	return p.renderSideBySide(mirrorText, p.mirror, "Varve", "MirrorMaker")
}

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/pgserver"
	"varve/internal/test/testcluster"
	"varve/internal/test/testwait"
)

// A system is one of the brokers compared.
type system struct {
	name string
	// start starts it in an empty dir and returns when it serves.
	start func(dir string) (*broker, error)
	// topic holds the topic configuration of every topic of a run.
	topic map[string]*string
}

// A broker is a started broker process.
type broker struct {
	addr string
	http string // where Varve serves its metrics
	// The URLs of its schema registry and of its Postgres; empty: unknown.
	registry, postgres string
	// encrypted is where it speaks TLS, and login where clients log in; empty: nowhere.
	encrypted, login string
	pid              int
	postgresPid      int // 0: it has no Postgres of its own
	stop             func() error
	kill             func() error // by SIGKILL
	restart          func() error // changes addresses, pid and ready
	// ready is the time from exec to serving.
	ready time.Duration
	// provider signs the tokens that the broker takes; nil: it takes none.
	provider *provider
	// binary runs sub-commands beside a broker of Varve, with the credentials in env.
	binary string
	env    []string
	// requests are those that have reached its bucket; nil: nobody counts them.
	requests *requestCount
}

// data returns where records are written and read, as dial takes it.
func (b *broker) data() string {
	switch {
	case b.encrypted != "":
		return overTLS + b.encrypted
	case b.login != "":
		return withSCRAM + b.login
	}
	return b.addr
}

// afterStop has end called when the broker has been stopped. It ends something that the broker
// needs.
func (b *broker) afterStop(end func() error) {
	stop := b.stop
	b.stop = func() error { return errors.Join(stop(), end()) }
}

func text(s string) *string { return &s }

// systems are what can be measured. Tiering is off for the local measures: Kafka has none there
// either.
func systems(varve, kafka string) map[string]system {
	local := map[string]*string{"remote.storage.enable": text("false")}
	of := func(name string, topic map[string]*string, start func(binary, dir string) (*broker, error)) system {
		return system{name, func(dir string) (*broker, error) { return start(varve, dir) }, topic}
	}
	kafkaWith := func(name string, args ...string) system {
		return system{name, func(dir string) (*broker, error) { return startKafka(kafka, dir, args...) }, nil}
	}

	byName := map[string]system{}
	for _, s := range []system{
		of("varve", local, startDev),
		of("varve-minio", nil, startVarveOnMinIO),
		of("varve-minio-counted", nil, startVarveOnCountedMinIO),
		of("varve-tls", local, func(binary, dir string) (*broker, error) { return startVarveWithTLS(binary, dir) }),
		of("varve-open", local, startOpenVarve),
		of("varve-guarded", local, startGuardedVarve),
		kafkaWith("kafka"),
		kafkaWith("kafka-syncing", "log.flush.interval.messages=1"), // for every topic, also that of offsets
		{"kafka-tls", func(dir string) (*broker, error) { return startKafkaWithTLS(kafka, varve, dir) }, nil},
	} {
		byName[s.name] = s
	}
	return byName
}

// launch starts a broker's process, and returns when it serves.
func launch(process *testcluster.Broker) (*broker, error) {
	started := time.Now()
	if err := process.TryStart(); err != nil {
		return nil, err
	}
	b := &broker{addr: process.Addr, http: process.HTTP, ready: time.Since(started), pid: process.Pid(),
		stop: process.TryStop, kill: process.TryKill, registry: process.Registry}
	b.restart = func() error {
		if err := process.TryStop(); err != nil {
			return err
		}
		started := time.Now()
		err := process.TryStart()
		b.ready, b.registry = time.Since(started), process.Registry
		b.addr, b.http, b.pid = process.Addr, process.HTTP, process.Pid()
		return err
	}

	// Measures send signals to the pid. One for 0 would go to the whole process group of bench.
	if b.pid == 0 {
		return nil, errors.Join(fmt.Errorf("the broker in %s has no process id", process.Dir), b.kill())
	}
	return b, nil
}

// startDev runs `varve dev`.
func startDev(binary, dir string) (*broker, error) { return launch(testcluster.NewDev(binary, dir)) }

// startKafka runs the reference Kafka, whose script gets args.
func startKafka(script, dir string, args ...string) (*broker, error) {
	// Deleted topics would otherwise fill the disk for a minute, and vanish in a later turn.
	args = append(args, "log.segment.delete.delay.ms=100", "log.initial.task.delay.ms=1000")
	return launch(testcluster.NewKafka(script, dir, args...))
}

// startVarve runs `varve broker` with a Postgres of its own. settings and env are key=value.
func startVarve(binary, dir string, settings []string, env ...string) (*broker, error) {
	pg, err := pgserver.Start(context.Background(), pgserver.Options{Dir: filepath.Join(dir, "postgres")})
	if err != nil {
		return nil, err
	}

	config := filepath.Join(dir, "varve.properties")
	lines := append([]string{"node.id=1", "varve.http.listen=127.0.0.1:0", "log.dirs=" + filepath.Join(dir, "log"),
		"varve.metadata.url=" + pg.URL()}, settings...)
	if err := os.WriteFile(config, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		return nil, errors.Join(err, pg.Stop())
	}

	b, err := launch(testcluster.NewBroker(binary, dir, config, env...))
	if err != nil {
		return nil, errors.Join(err, pg.Stop())
	}
	b.postgres, b.postgresPid = pg.URL(), pg.Pid()
	b.afterStop(pg.Stop)
	return b, nil
}

func loopback(port int) string { return fmt.Sprint("127.0.0.1:", port) }

// createTopic makes a topic and waits until its leaders answer.
func createTopic(addr, name string, partitions int, configs map[string]*string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	adm := kadm.NewClient(cl)
	if _, err := adm.CreateTopic(ctx, int32(partitions), 1, configs, name); err != nil {
		return fmt.Errorf("create topic %s: %w", name, err)
	}

	// Only a leader answers ListOffsets. The pause is 0, because the measure start times this wait.
	return testwait.Retry(2*time.Minute, 0, func() error {
		ends, err := adm.ListEndOffsets(ctx, name)
		if err := errors.Join(err, ends.Error()); err != nil {
			return fmt.Errorf("topic %s is not served: %w", name, err)
		}
		if len(ends[name]) != partitions {
			return fmt.Errorf("topic %s has %d partitions of %d", name, len(ends[name]), partitions)
		}
		return nil
	})
}

// metricsOf returns the metrics of the broker with that HTTP address. Labels are part of their names.
func metricsOf(addr string) (map[string]float64, error) {
	answer, err := http.Get("http://" + addr + "/metrics")
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	page, err := io.ReadAll(answer.Body)

	values := map[string]float64{}
	for line := range strings.Lines(string(page)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if number, err := strconv.ParseFloat(value, 64); err == nil {
			values[name] = number
		}
	}
	return values, err
}

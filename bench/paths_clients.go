package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// clientTime is how long a library produces records of 1,000 bytes: the interval at which Java's tool reports.
const clientTime = 5 * time.Second

// tunedJava has the settings of bucketpath.Advice.
const tunedJava = "linger.ms=100 batch.size=1000000 max.request.size=8000000 buffer.memory=268435456"

// tunedFranz returns the options of bucketpath.Advice.
func tunedFranz() []kgo.Opt {
	return []kgo.Opt{kgo.ProducerLinger(100 * time.Millisecond), kgo.MaxBufferedRecords(100_000)}
}

// produceWithJava takes the tool's second interval, after a warm-up.
func produceWithJava(o options, addr, topic string, settings []string) (float64, error) {
	cmd := exec.Command(o.kafka, append([]string{"run", "org.apache.kafka.tools.ProducerPerformance",
		"--bootstrap-server", addr, "--topic", topic, "--num-records", "100000000", "--throughput", "-1",
		"--record-size", "1000", "--command-property", "acks=all"}, settings...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // the JVM is a child of the script
	cmd.Env = append(cmd.Environ(), "KAFKA_TOOL_OPTS=-Xmx1g")
	out, err := cmd.StdoutPipe()
	if err = errors.Join(err, cmd.Start()); err != nil {
		return 0, err
	}
	defer func() { _, _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL), cmd.Wait() }() // it is killed

	var records, rate float64
	for lines, warm := bufio.NewScanner(out), false; lines.Scan(); {
		if _, err := fmt.Sscanf(lines.Text(), "%f records sent, %f", &records, &rate); err == nil && warm {
			return rate / 1000, nil
		} else if err == nil {
			warm = true
		}
	}
	return 0, errors.New("the Java producer has reported no rate")
}

func produceWithLibrdkafka(_ options, addr, topic string, settings []string) (float64, error) {
	out, err := exec.Command(clientsScript, append([]string{"python", "rate", topic, fmt.Sprint(clientTime.Seconds()),
		"bootstrap.servers=" + addr, "enable.idempotence=true"}, settings...)...).Output()
	if err != nil {
		return 0, fmt.Errorf("librdkafka: %w", err)
	}
	return strconv.ParseFloat(strings.TrimSpace(string(out)), 64)
}

func produceWithFranz(_ options, addr, topic string, settings []string) (float64, error) {
	options := []kgo.Opt{kgo.SeedBrokers(addr), kgo.ProducerBatchCompression(kgo.NoCompression())}
	if len(settings) > 0 {
		options = append(options, tunedFranz()...)
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return 0, err
	}
	defer client.Close()

	value, failed := noise(make([]byte, 1000)), kgo.AbortingFirstErrPromise(client)
	records, began := 0, time.Now()
	for ; time.Since(began) < clientTime; records++ {
		client.Produce(context.Background(), &kgo.Record{Topic: topic, Value: value}, failed.Promise())
	}
	err = failed.Err()
	return float64(records) / 1000 / time.Since(began).Seconds(), err
}

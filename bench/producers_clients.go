package main

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const keyed, keyless = "keyed", "keyless"

//go:embed testdata/Paced.java
var pacedJavaSource []byte

// A lightLoad is what one producer sends at lightRate. The functions that run it return the latency of each record from
// when it was due, in the order of sending. That of a failed record is negative.
type lightLoad struct {
	addr, topic string
	records     int
	keys        string   // keyed or keyless
	settings    []string // NAME=VALUE, for Java and librdkafka

	kafka, javaSource string // paths of the script that runs Java, and of pacedJavaSource
}

func paceWithJava(l lightLoad) (latencies, error) {
	// Java wants the timeout of a request below that of a record.
	return l.runProgram([]string{l.kafka, "run", l.javaSource},
		fmt.Sprint("delivery.timeout.ms=", lightTimeout.Milliseconds()),
		fmt.Sprint("request.timeout.ms=", lightTimeout.Milliseconds()/2))
}

func paceWithLibrdkafka(l lightLoad) (latencies, error) {
	return l.runProgram([]string{clientsScript, "python", "paced"},
		fmt.Sprint("message.timeout.ms=", lightTimeout.Milliseconds()))
}

// runProgram runs a command with the arguments and the output of paced.py.
func (l lightLoad) runProgram(command []string, moreSettings ...string) (latencies, error) {
	load := []string{l.topic, fmt.Sprint(l.records), fmt.Sprint(lightRate), fmt.Sprint(lightRecordBytes), l.keys,
		"bootstrap.servers=" + l.addr}
	cmd := exec.Command(command[0], slices.Concat(command[1:], load, l.settings, moreSettings)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, err
	}

	var each latencies
	for line := range strings.Lines(string(out)) {
		var micros int64
		_, err := fmt.Sscanf(line, "= %d", &micros)
		if err != nil {
			fmt.Print(line) // its log
			continue
		}
		each = append(each, time.Duration(micros)*time.Microsecond)
	}
	if len(each) != l.records {
		return nil, fmt.Errorf("it has reported %d records of %d", len(each), l.records)
	}
	return each, nil
}

func paceWithFranz(l lightLoad) (latencies, error) {
	options := append(tunedFranz(), kgo.SeedBrokers(l.addr), kgo.DefaultProduceTopic(l.topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordDeliveryTimeout(lightTimeout))
	client, err := kgo.NewClient(options...)
	if err != nil {
		return nil, err
	}
	defer client.Close()

	ctx, value := context.Background(), make([]byte, lightRecordBytes)
	err = client.ProduceSync(ctx, &kgo.Record{Value: value}).FirstErr()
	if err != nil {
		return nil, err
	}

	each, began := make(latencies, l.records), time.Now()
	for n := range each {
		due := began.Add(time.Duration(n) * time.Second / lightRate)
		time.Sleep(time.Until(due))
		record := &kgo.Record{Value: value}
		if l.keys == keyed {
			record.Key = []byte(strconv.Itoa(n))
		}
		client.Produce(ctx, record, func(_ *kgo.Record, err error) {
			each[n] = time.Since(due)
			if err != nil {
				each[n] = -1
			}
		})
	}
	return each, client.Flush(ctx)
}

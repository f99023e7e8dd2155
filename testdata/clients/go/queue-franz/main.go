// Command queue-franz is a share consumer; ../../README.md has its arguments and output.
package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	mode := os.Args[4]
	options := []kgo.Opt{kgo.SeedBrokers(strings.Split(os.Args[1], ",")...), kgo.ShareGroup(os.Args[2]),
		kgo.ConsumeTopics(os.Args[3])}
	results := make(chan kgo.ShareAckResults, 10_000)
	if mode != "implicit" {
		// FlushAcks waits for a fetch that is under way, by default for up to 5 s.
		options = append(options, kgo.FetchMaxWait(100*time.Millisecond),
			kgo.ShareAckCallback(func(_ *kgo.Client, r kgo.ShareAckResults) { results <- r }))
	}
	if mode == "limit" {
		options = append(options, kgo.ShareMaxRecords(7), kgo.ShareMaxRecordsStrict())
	}
	client, err := kgo.NewClient(options...)
	must(err)
	defer client.Close()
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()

	out := bufio.NewWriter(os.Stdout)
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		records := fetches.Records()
		fmt.Fprintln(out, "poll")
		for _, r := range records {
			fmt.Fprintln(out, "got", r.Partition, r.Offset, r.DeliveryCount(), string(r.Value))
		}
		must(out.Flush())
		if mode == "implicit" {
			continue
		}
		for _, r := range records {
			r.Ack(process(client, r))
		}
		must(client.FlushAcks(context.Background()))

		// A partition's acknowledgements may have gone out in several requests.
		outcomes := map[int32]error{}
		for len(results) > 0 {
			for _, r := range <-results {
				outcomes[r.Partition] = cmp.Or(outcomes[r.Partition], r.Err)
			}
		}
		for partition, err := range outcomes {
			if err == nil {
				fmt.Println("confirmed", partition)
			} else {
				log.Println(partition, err)
			}
		}
	}
}

func process(client *kgo.Client, r *kgo.Record) kgo.AckStatus {
	switch kind, _, _ := strings.Cut(string(r.Value), "-"); {
	case kind == "invalid":
		return kgo.AckReject
	case kind == "poison", kind == "flaky" && r.DeliveryCount() < 2:
		return kgo.AckRelease
	case kind == "slow":
		for began := time.Now(); time.Since(began) < 6*time.Second; time.Sleep(200 * time.Millisecond) {
			r.Ack(kgo.AckRenew)
			must(client.FlushAcks(context.Background()))
		}
	}
	return kgo.AckAccept
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

package historymodel

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaops/topiccopy"
	"varve/internal/test/testpg"
)

// A run that has to pause for a pass, or to be killed, calls the library. Its repetition is the command.

// export TOPIC KEYS pauses an export at its first record, while KEYS are written and compacted. Another one is killed.
var _ = register(operation{name: "export", weight: 2,
	draw: func(d drawer) []string { return []string{d.topic(live), d.keys()} },
	run: func(w *world, args []string) {
		s := w.newSourceStates(args[0])
		client := w.newClient()
		defer client.Close()
		options := topiccopy.Options{Source: topiccopy.Topic{Client: client, Name: s.name}, Note: func(string) {}}

		file := &exportedFile{meanwhile: func() { s.change(args[1]) }}
		results, err := topiccopy.Export(w.t.Context(), options, file)
		if err != nil {
			s.expectMissedDeletion(err.Error())
		}
		for i, result := range results {
			if result.Error != "" {
				failf("an export is incomplete: %s", result.Error)
			}
			s.expectState(i, *result.NextOffset, file.partitions[i])
		}

		ctx, kill := context.WithCancel(w.t.Context())
		defer kill()
		if _, err := topiccopy.Export(ctx, options, &exportedFile{meanwhile: kill}); err == nil {
			failf("an export that was killed has succeeded")
		}
		w.client("topic", "copy", s.name, "--to-file", "-").expect(true, "an export without a pass")
	}})

// copy TOPIC FETCHES KEYS KEYS kept|lost copies into another cluster. After the first fetch, the first KEYS are written
// and compacted, and after FETCHES the run is killed. The command is repeated after the other KEYS and passes over both
// topics, with or without its checkpoint.
var _ = register(operation{name: "copy", weight: 2,
	draw: func(d drawer) []string {
		return []string{d.topic(live), d.oneOf("1", "2", "4", "99"), d.keys(), d.keys(),
			d.oneOf("kept", "kept", "lost")}
	},
	run: func(w *world, args []string) {
		s := w.newSourceStates(args[0])
		target := newWorld(newCluster(w.t, testpg.URL(w.t), w.log))
		defer func() { must(target.stop(target.running()...)) }()
		target.start()
		operations["create"].run(target, []string{"copy", s.name, compacted})
		target.settle()

		s.copyAndKill(target, number(args[1]), args[2])
		s.change(args[3])
		target.work("tail", "tail-report", "upload", "compact-small")
		target.awaitMetadata()
		if args[4] == "lost" {
			target.client("group", "delete", "varve-copy-"+s.name) // a run may end before its first checkpoint
		}

		repeated := w.client("topic", "copy", s.name, s.name, "--to-brokers", target.running()[0].Addr)
		if repeated.status != 0 {
			s.expectMissedDeletion(repeated.stdout)
			return
		}
		for i, p := range s.partitions {
			var got reading
			target.await("a consumer", func() (err error) {
				got, err = target.read(target.leader(s.name, i), s.name, i)
				return err
			})
			s.expectState(i, p.end, got.records)
		}
	}})

func (c *cluster) newClient() *kgo.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.running()[0].Addr), kgo.MetadataMinAge(10*time.Millisecond))
	must(err)
	return client
}

// sourceStates knows the states that a compacted topic has had since the step began.
type sourceStates struct {
	*topic
	w       *world
	records [partitionsPerTopic][]record // that it had then, and all later ones
}

// newSourceStates gives the topic some segments first, so that reading it takes several fetches.
func (w *world) newSourceStates(label string) *sourceStates {
	t := w.topic(label, live)
	need(t.kind == compacted && w.whole() && !t.hasOpenTransaction())
	for _, key := range []string{"x", "y", "z"} {
		w.writeKeys(&w.idempotent, t, key)
		w.upload()
	}
	w.work("follower", "trim")

	s := &sourceStates{topic: t, w: w}
	for i := range t.partitions {
		s.records[i] = w.checkPartition(t, i)
	}
	return s
}

// change writes keys, and compacts.
func (s *sourceStates) change(keys string) {
	var known [partitionsPerTopic]int
	for i, p := range s.partitions {
		known[i] = len(p.entries)
	}
	s.w.writeKeys(&s.w.idempotent, s.topic, keys)
	operations["compact"].run(s.w, []string{s.label})

	for i, p := range s.partitions {
		for _, e := range p.entries[known[i]:] {
			s.records[i] = append(s.records[i], e.record)
		}
	}
}

// expectState wants got to have the keys and values that a partition had at an offset.
func (s *sourceStates) expectState(partition int, end int64, got []record) {
	want := slices.DeleteFunc(slices.Clone(s.records[partition]), func(r record) bool { return r.offset >= end })
	if !maps.EqualFunc(lastValues(got), lastValues(want), func(a, b record) bool { return a.value == b.value }) {
		failf("a copy of %s-%d is not its state at offset %d:\n%v\n%v", s.label, partition, end, got, want)
	}
}

// expectMissedDeletion wants a failure to be about a tombstone that the topic has had.
func (s *sourceStates) expectMissedDeletion(text string) {
	isTombstone := func(r record) bool { return r.value == "" }
	isExplained := strings.Contains(text, "has removed tombstones") || strings.Contains(text, "is no copy of")
	if !isExplained || !slices.ContainsFunc(slices.Concat(s.records[:]...), isTombstone) {
		failf("a copy of %s has failed: %s", s.label, text)
	}
}

// copyAndKill copies one partition after the other, so that the sequence repeats.
func (s *sourceStates) copyAndKill(target *world, fetches int, keys string) {
	from, to := s.w.newClient(), target.newClient()
	defer from.Close()
	defer to.Close()
	ctx, kill := context.WithCancel(s.w.t.Context())
	defer kill()

	// The test's goroutine has to do the steps: they fail by panics.
	fetched, proceed := make(chan struct{}), make(chan struct{})
	pause := func(int) {
		select {
		case fetched <- struct{}{}:
		case <-ctx.Done():
		}
		select {
		case <-proceed:
		case <-ctx.Done():
		}
	}
	go func() {
		defer close(fetched)
		for i := range int32(partitionsPerTopic) {
			results, err := topiccopy.Run(ctx, topiccopy.Options{Source: topiccopy.Topic{Client: from, Name: s.name},
				Target: topiccopy.Topic{Client: to, Name: s.name}, Partitions: []int32{i}, Progress: pause})
			fmt.Fprintf(s.w.log, "the first copy has ended with %+v, %v\n", results, err)
		}
	}()

	count := 0
	for range fetched {
		count++
		if count == 1 {
			s.change(keys)
		}
		if count >= fetches {
			kill()
		} else {
			proceed <- struct{}{}
		}
	}
}

// An exportedFile is a topiccopy.Exporter that calls a function before its first record.
type exportedFile struct {
	meanwhile  func()
	partitions [partitionsPerTopic][]record
}

func (f *exportedFile) Begin(topiccopy.Layout) error { return nil }

func (f *exportedFile) Write(r *kgo.Record) error {
	if f.meanwhile != nil {
		f.meanwhile()
		f.meanwhile = nil
	}
	f.partitions[r.Partition] = append(f.partitions[r.Partition], record{r.Offset, string(r.Key), string(r.Value)})
	return nil
}

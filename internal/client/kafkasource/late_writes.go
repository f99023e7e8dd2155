package kafkasource

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
)

// ErrLateWrites is wrapped by the errors of LateWrites.
var ErrLateWrites = errors.New("has moved, but Kafka has got records since")

// An Address tells varve topic copy how to reach a source.
type Address struct {
	Brokers    string
	ConfigFile string // a client file; empty if the brokers need neither TLS nor a login
}

// Address returns that of s. configFile is where a user finds the client's settings, if the seeds are not enough.
func (s Source) Address(configFile string) Address {
	seeds, _ := s.OptValue(kgo.SeedBrokers).([]string)
	return Address{Brokers: strings.Join(seeds, ","), ConfigFile: configFile}
}

// flag returns the flag for one side of a copy: from or to.
func (a Address) flag(side string) string {
	if a.ConfigFile != "" {
		return fmt.Sprintf("--%s-config %s", side, textfmt.ShellWord(a.ConfigFile))
	}
	return fmt.Sprintf("--%s-brokers %s", side, textfmt.ShellWord(a.Brokers))
}

// CopyHere returns the command that appends what t has from starts on to a topic of this cluster.
func (t *Topic) CopyHere(a Address, here string, starts map[int32]int64) string {
	return fmt.Sprintf("varve topic copy %s %s %s --append --start-offsets %s", t.Name, here, a.flag("from"),
		t.startOffsets(starts))
}

// CopyBack returns the command that appends to t what a topic of this cluster has from starts on.
func (t *Topic) CopyBack(a Address, here string, starts map[int32]int64) string {
	return fmt.Sprintf("varve topic copy %s %s %s --append --start-offsets %s", here, t.Name, a.flag("to"),
		t.startOffsets(starts))
}

// startOffsets names every partition, because the others would be copied from their start.
func (t *Topic) startOffsets(starts map[int32]int64) string {
	var pairs []string
	for _, p := range t.Partitions {
		pairs = append(pairs, fmt.Sprintf("%d:%d", p.Number, max(starts[p.Number], p.Start)))
	}
	return strings.Join(pairs, ",")
}

// LateWrites returns an error if t has got records since it ended at ends. A forgotten producer writes those. The error
// ends with the command that appends them to the topic here.
func (t *Topic) LateWrites(a Address, here string, ends map[int32]int64) error {
	var late []string
	for _, p := range t.Partitions {
		if p.Err != nil { // the command needs the bounds of all
			return p.Err
		}
		if p.End > ends[p.Number] {
			late = append(late, fmt.Sprintf("%s of partition %d", textfmt.OffsetRange(ends[p.Number], p.End), p.Number))
		}
	}
	if late == nil {
		return nil
	}

	if len(late) > mostNamed {
		late = append(late[:mostNamed], fmt.Sprintf("and in %d more partitions", len(late)-mostNamed))
	}
	return fmt.Errorf("topic %s %w, at offsets %s. Stop their producer, and append those that it still has: %s", t.Name,
		ErrLateWrites, strings.Join(late, ", "), t.CopyHere(a, here, ends))
}

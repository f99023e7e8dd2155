package topic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textinput"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
)

// produceOptions are the flags and the state of varve topic produce.
type produceOptions struct {
	connect.Flags
	topic          string
	key            string
	headers        []string
	partition      int32
	keepPartitions bool // that JSON names
	compression    string
	layout         string // of the input, or json
	encoding       string // of the input
	result         string // layout of what is printed for each record; empty: nothing
	tombstone      bool
	create         bool // a topic that does not exist
	acks           int
	maxBytes       int32         // of a batch, which has at least one record
	timeout        time.Duration // 0: no limit
	schemas        encodeOptions
}

const (
	// maxUnacknowledged and maxBuffered are how many records, and bytes of them, may wait for an
	// answer.
	maxUnacknowledged = 50_000
	maxBuffered       = 64 << 20
	// lastTime is how long records may still be written after Ctrl-C, or after --delivery-timeout.
	lastTime = 3 * time.Second
)

// ErrInterrupted ends a command that was told to end before the end of its input.
var ErrInterrupted = errors.New("interrupted, the rest of the input is not written")

// produceLong is the help of varve topic produce.
const produceLong = `Write records to a topic. Each line of standard input is the value of one.

--format says how the input is written, with the verbs of franz-go: %v is the value, %k the key, %t the topic, %p the
partition, %h{%k:%v } the headers. "%k %v\n" reads a key and a value from each line, and "%V{big32}%v" values that their
size precedes.

Lines may be UTF-8 or UTF-16, and end as on Windows. One that does not fit the layout ends the command. Binary data,
layouts with sizes, and all input with --encoding binary are read byte for byte.

--format json reads the records that varve topic consume or kcat -J prints. Without NAME, each record
goes to the topic that it names. docs/topics.md has more. To copy a topic, use varve topic copy.

With --schema-id, each value is JSON, and is encoded by that schema of the registry; --schema-key-id does so for keys.`

func topicProduceCommand() *cobra.Command {
	var p produceOptions
	cmd := &cobra.Command{
		Use:   "produce [NAME]",
		Short: "Write records from standard input to a topic",
		Long:  produceLong,
		Example: `  echo hello | varve topic produce greetings
  varve topic produce orders -k customer-7 -H source:shop < orders.jsonl
  varve topic produce orders --schema-id topic < orders.jsonl
  echo customer-7 | varve topic produce customers -f '%k\n' -Z
  varve topic produce orders -f json --keep-partitions < export.json`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				p.topic = args[0]
			}
			if err := p.schemas.check(cmd); err != nil {
				return err
			}
			return p.run(cmd)
		},
	}

	p.AddFlags(cmd)
	p.AddRegistryFlag(cmd)
	p.OnlyReadsSchemas = true
	p.schemas.addFlags(cmd)
	flags := cmd.Flags()
	flags.StringVarP(&p.key, "key", "k", "", "key of each record that has none in the input")
	flags.StringArrayVarP(&p.headers, "header", "H", nil, "header of each record, as NAME:VALUE; may be repeated")
	flags.Int32VarP(&p.partition, "partition", "p", -1, "partition of each record; -1: chosen by the key")
	flags.StringVarP(&p.compression, "compression", "z", "snappy", "none, gzip, snappy, lz4 or zstd")
	flags.StringVarP(&p.layout, "format", "f", `%v\n`, "how the input is written: a layout, or json as from consume")
	flags.StringVar(&p.encoding, "encoding", "auto", "of the input: auto, windows-1252, or binary for exact bytes")
	flags.BoolVar(&p.keepPartitions, "keep-partitions", false,
		"with --format json: write each record to the partition that it names")
	flags.StringVarP(&p.result, "output-format", "o", `Produced to partition %p at offset %o with timestamp %d.\n`,
		"what to print for each record that is written; json: its fields")
	flags.BoolVarP(&p.tombstone, "tombstone", "Z", false,
		"write records without a value as tombstones, which delete a key")
	flags.BoolVarP(&p.create, "allow-auto-topic-creation", "t", false,
		"let the broker make a topic that does not exist, if auto.create.topics.enable allows it")
	flags.IntVar(&p.acks, "acks", -1, "who acknowledges a record: -1 all in-sync replicas, 1 the leader, 0 nobody")
	flags.Int32Var(&p.maxBytes, "max-message-bytes", 1000012,
		"size of the largest record, before compression; the topic's max.message.bytes has to allow it")
	flags.DurationVar(&p.timeout, "delivery-timeout", time.Minute,
		"give up when the oldest record has no answer for this time; 0: never")
	return cmd
}

// run writes the records, and returns an error if one could not be written.
func (p *produceOptions) run(cmd *cobra.Command) error {
	switch isJSON := p.layout == output.FormatJSON; {
	case p.topic == "" && !isJSON && !strings.Contains(p.layout, "%t"):
		return errors.New("which topic? Name it, or have --format read it with %t")
	case p.keepPartitions && (!isJSON || p.partition >= 0):
		return errors.New("--keep-partitions needs --format json, and no --partition")
	case p.encoding != "auto" && p.encoding != "windows-1252" && p.encoding != "binary":
		return fmt.Errorf("--encoding %s: take auto, windows-1252 or binary", p.encoding)
	}
	headers, err := parseHeaders(p.headers)
	if err != nil {
		return err
	}
	options, err := p.options()
	if err != nil {
		return err
	}

	in, err := p.reader(cmd.InOrStdin(), cmd.ErrOrStderr())
	if err != nil {
		return fmt.Errorf("--format: %w", err)
	}
	printed, err := NewRecordPrinter(cmd.OutOrStdout(), p.result)
	if err != nil {
		return fmt.Errorf("--output-format: %w", err)
	}

	client, err := p.Open(cmd.Context(), options...)
	if err != nil {
		return err
	}
	defer client.Close()
	if p.schemas.key.id != "" || p.schemas.value.id != "" {
		encoded := &encodedRecords{produceOptions: p, ctx: cmd.Context(), in: in, kafka: client}
		if encoded.registry, err = p.Registry(cmd.Context(), client); err != nil {
			return err
		}
		defer encoded.registry.Close()
		if err := encoded.prefetch(); err != nil {
			return err
		}
		in = encoded
	}

	// Results that run over the terminal are progress enough, and a person who types needs none.
	typed, _ := cmd.InOrStdin().(io.Writer)
	isSilent := (p.result == "" || isRegularFile(cmd.OutOrStdout())) && !output.IsTerminal(typed)
	progress := output.NewProgress(cmd.ErrOrStderr(), isSilent && output.IsTerminal(cmd.ErrOrStderr()),
		output.UnknownTotal, "records")
	defer progress.Clear()

	// Each result is flushed at once: a person who types records waits for it.
	return p.write(cmd.Context(), client, in, headers, func(r *kgo.Record) error {
		progress.Add(1)
		return errors.Join(printed.print(decodedRecord{Record: r}), printed.flush())
	})
}

// A recordReader returns the records of an input, and then io.EOF.
type recordReader interface {
	ReadRecord() (*kgo.Record, error)
}

// reader returns what reads the input as --format says.
func (p *produceOptions) reader(input io.Reader, warnings io.Writer) (recordReader, error) {
	if p.encoding == "windows-1252" {
		input = textinput.NewWindows1252Reader(input)
	}
	if p.layout == output.FormatJSON {
		return &jsonRecords{in: json.NewDecoder(textinput.NewReader(input)), topic: p.topic,
			needsPartition: p.keepPartitions, schemas: p.schemas}, nil
	}
	if p.encoding != "binary" && linesPerRecord(p.layout) > 0 {
		return newLineRecords(input, p.layout, warnings)
	}

	// A layout that ends with a line break would not match a last line without one.
	if strings.HasSuffix(p.layout, `\n`) {
		input = &lastLine{in: input}
	}
	return kgo.NewRecordReader(input, p.layout)
}

// write writes the records of the input, and calls tell for each one that is written. It returns
// the first failure. After one, and after the end of ctx, it reads no more of the input, and still
// writes what it has read.
func (p *produceOptions) write(ctx context.Context, client *kgo.Client, in recordReader,
	headers []kgo.RecordHeader, tell func(*kgo.Record) error) error {
	failure, fail := context.WithCancelCause(context.WithoutCancel(ctx))
	defer fail(nil)
	reading, stopReading := context.WithCancel(failure)
	defer stopReading()

	// A client that is closed fails the records that have no response.
	endSoon := func() { time.AfterFunc(lastTime, client.Close) }
	defer context.AfterFunc(ctx, func() {
		stopReading()
		endSoon()
	})()

	pending := make(chan chan struct{}, maxUnacknowledged)
	var telling atomic.Bool
	var responses sync.WaitGroup
	responses.Go(func() {
		awaitResponses(pending, p.timeout, func() {
			if !telling.Load() { // the reader of the output may be slow
				fail(fmt.Errorf("the brokers have not taken a record within %s", p.timeout))
				endSoon()
			}
		})
	})

	for record := range readRecords(reading, in, fail) {
		p.complete(record, headers)
		responded := make(chan struct{})
		pending <- responded
		mayBeTooLarge := maxBatchBytes(record) > int(p.maxBytes)
		client.Produce(context.Background(), record, func(r *kgo.Record, err error) {
			defer close(responded)
			if err == nil {
				telling.Store(true)
				err = tell(r)
				telling.Store(false)
			}
			if errors.Is(err, kgo.ErrClientClosed) {
				err = ErrInterrupted
			}
			if err != nil {
				fail(err)
			}
		})
		if mayBeTooLarge { // the client would refuse only this one, and leave a hole
			if <-responded; failure.Err() != nil {
				break
			}
		}
	}
	isCut := reading.Err() != nil
	close(pending)
	responses.Wait()

	if err := context.Cause(failure); errors.Is(err, kerr.InvalidRecord) { // the client drops the broker's reason
		return errors.New("INVALID_RECORD: a compacted topic needs keys, and one with schema validation needs a " +
			"schema of its subject, as with --schema-id topic: varve topic describe shows its settings")
	} else if err != nil {
		return errors.New(kafkaops.Reason(err))
	}
	if isCut {
		return ErrInterrupted
	}
	return nil
}

// maxBatchBytes bounds the size of a batch with only r.
func maxBatchBytes(r *kgo.Record) int {
	const batchOverhead, headerOverhead = 128, 10
	n := batchOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += headerOverhead + len(h.Key) + len(h.Value)
	}
	return n
}

// awaitResponses waits for the responses to all records, in the order in which these were read. It
// calls late each time that it has waited for one as long as timeout. So the time that a record
// waits behind others does not count. A timeout of 0 is none.
func awaitResponses(pending <-chan chan struct{}, timeout time.Duration, late func()) {
	for responded := range pending {
		for isWaiting := true; isWaiting; {
			var end <-chan time.Time
			if timeout > 0 {
				end = time.After(timeout)
			}
			select {
			case <-responded:
				isWaiting = false
			case <-end:
				late()
			}
		}
	}
}

// readRecords returns the records of the input, until it ends or ctx does. It calls fail if the
// input cannot be read.
func readRecords(ctx context.Context, in recordReader, fail func(error)) iter.Seq[*kgo.Record] {
	// A person may end the command while it waits for the next line.
	records := make(chan *kgo.Record)
	go func() {
		defer close(records)
		for {
			record, err := in.ReadRecord()
			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				if _, isRead := errors.AsType[encodeError](err); !isRead {
					err = fmt.Errorf("the input is not written as --format says: %w", err)
				}
				fail(err)
				return
			}
			select {
			case records <- record:
			case <-ctx.Done():
				return
			}
		}
	}()

	return func(yield func(*kgo.Record) bool) {
		for {
			select {
			case record, more := <-records:
				if !more || !yield(record) {
					return
				}
			case <-ctx.Done():
				return
			}
		}
	}
}

// A lastLine adds the line break that the last line of an input may lack.
type lastLine struct {
	in    io.Reader
	last  byte // that was read; 0: none
	ended bool
}

// Read reads from the input.
func (l *lastLine) Read(b []byte) (int, error) {
	if len(b) == 0 || l.ended {
		return 0, io.EOF
	}
	n, err := l.in.Read(b)
	if n > 0 {
		l.last = b[n-1]
	}
	if !errors.Is(err, io.EOF) {
		return n, err
	}

	if n < len(b) {
		l.ended = true
		if l.last != 0 && l.last != '\n' {
			b[n] = '\n'
			n++
		}
	}
	return n, nil
}

// options returns the options of a client that writes as the flags say.
func (p *produceOptions) options() ([]kgo.Opt, error) {
	codec, known := map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(),
		"snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}[p.compression]
	if !known {
		return nil, fmt.Errorf("--compression %s: take none, gzip, snappy, lz4 or zstd", p.compression)
	}
	acks, known := map[int]kgo.Acks{-1: kgo.AllISRAcks(), 0: kgo.NoAck(), 1: kgo.LeaderAck()}[p.acks]
	if !known {
		return nil, fmt.Errorf("--acks %d: take -1, 0 or 1", p.acks)
	}

	options := []kgo.Opt{kgo.ProducerBatchCompression(codec), kgo.RequiredAcks(acks),
		kgo.ProducerBatchMaxBytes(p.maxBytes), kgo.MaxBufferedRecords(maxUnacknowledged),
		kgo.MaxBufferedBytes(max(maxBuffered, int(p.maxBytes))),
		kgo.UnknownTopicRetries(1), kgo.DefaultProduceTopic(p.topic)}
	if p.create {
		options = append(options, kgo.AllowAutoTopicCreation(), kgo.UnknownTopicRetries(4))
	}
	if p.acks != -1 { // only the acknowledgement of all replicas can be idempotent
		options = append(options, kgo.DisableIdempotentWrite())
	}
	if p.partition >= 0 || p.keepPartitions || strings.Contains(p.layout, "%p") {
		options = append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	return options, nil
}

// complete adds to a record of the input what the flags say.
func (p *produceOptions) complete(r *kgo.Record, headers []kgo.RecordHeader) {
	if r.Key == nil && p.key != "" {
		r.Key = []byte(p.key)
	}
	r.Headers = append(r.Headers, headers...)
	if p.partition >= 0 {
		r.Partition = p.partition
	}

	// A layout cannot write a value that is missing other than as an empty one.
	switch {
	case p.tombstone && len(r.Value) == 0:
		r.Value = nil
	case r.Value == nil && p.layout != output.FormatJSON:
		r.Value = []byte{}
	}
}

// parseHeaders reads the values of the flag --header.
func parseHeaders(texts []string) ([]kgo.RecordHeader, error) {
	var headers []kgo.RecordHeader
	for _, text := range texts {
		name, value, found := strings.Cut(text, ":")
		if !found {
			return nil, fmt.Errorf("--header %s: write NAME:VALUE", text)
		}
		headers = append(headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	return headers, nil
}

package topic

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"sync"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/cli/output"
	"varve/internal/registry/serde"
)

// A ShownRecord is a record as JSON and YAML show it.
type ShownRecord struct {
	Topic string `json:"topic"`
	// Key and Value are missing if the record has none. Those that are no text, but bytes, are
	// shown as base64.
	Key       *string       `json:"key,omitempty"`
	KeyBytes  []byte        `json:"key_base64,omitempty"`
	Value     *string       `json:"value,omitempty"`
	Bytes     []byte        `json:"value_base64,omitempty"`
	ValueSize *int          `json:"value_size,omitempty"` // only with --meta-only
	Headers   []shownHeader `json:"headers,omitempty"`
	Timestamp int64         `json:"timestamp"` // milliseconds since 1970
	Partition int32         `json:"partition"`
	Offset    int64         `json:"offset"`
	// DeliveryCount is missing outside of share groups.
	DeliveryCount int32 `json:"delivery_count,omitempty"`
	serde.JSONFields
}

type shownHeader struct {
	Key   string  `json:"key"`
	Value *string `json:"value,omitempty"`
	Bytes []byte  `json:"value_base64,omitempty"`
}

// textOrBytes returns data as text, or as bytes if it is none. Both are nil if there is no data.
func textOrBytes(data []byte) (*string, []byte) {
	if data == nil {
		return nil, nil
	}
	if !utf8.Valid(data) {
		return nil, data
	}
	text := string(data)
	return &text, nil
}

// showRecord returns what JSON says of a record. With metaOnly, it has the size of the value, and
// not the value.
func showRecord(r decodedRecord, metaOnly bool) ShownRecord {
	s := ShownRecord{Topic: r.Topic, Timestamp: r.Timestamp.UnixMilli(), Partition: r.Partition, Offset: r.Offset}
	s.DeliveryCount = r.DeliveryCount()
	s.KeySchema, s.KeyDecoded, s.KeyError = r.key.schema, r.key.json, r.key.failure
	s.ValueSchema, s.ValueDecoded, s.ValueError = r.value.schema, r.value.json, r.value.failure
	s.Key, s.KeyBytes = textOrBytes(r.Key)
	if metaOnly {
		size := len(r.Value)
		s.ValueSize = &size
	} else {
		s.Value, s.Bytes = textOrBytes(r.Value)
	}
	for _, h := range r.Headers {
		shown := shownHeader{Key: h.Key}
		shown.Value, shown.Bytes = textOrBytes(h.Value)
		s.Headers = append(s.Headers, shown)
	}
	return s
}

// The layouts of the formats that are text.
const (
	textLayout = `%v\n`
	wideLayout = `%t\t%p\t%o\t%d{go#2006-01-02T15:04:05.000Z07:00#}\t%k\t%v\n`
)

// A recordPrinter writes records in one format. It is safe for concurrent use.
type recordPrinter struct {
	format   string
	layout   *kgo.RecordFormatter // nil: JSON or YAML
	metaOnly bool
	indent   string // of JSON; empty: a line for each record
	terminal bool

	mu  sync.Mutex
	out *bufio.Writer
}

// NewRecordPrinter returns a printer for json, yaml, text, wide or a layout of franz-go.
func NewRecordPrinter(out io.Writer, format string) (*recordPrinter, error) {
	p := &recordPrinter{format: format, out: bufio.NewWriter(out), terminal: output.IsTerminal(out)}
	switch format {
	case output.FormatJSON, output.FormatYAML:
		return p, nil
	case output.FormatText:
		format = textLayout
	case output.FormatWide:
		format = wideLayout
	}
	var err error
	p.layout, err = kgo.NewRecordFormatter(format)
	return p, err
}

// isRegularFile returns true if out is a file on a disk, and neither a terminal nor a pipe.
func isRegularFile(out io.Writer) bool {
	file, isFile := out.(*os.File)
	if !isFile {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Mode().IsRegular()
}

// print writes a record. It may stay in the printer until flush is called.
func (p *recordPrinter) print(r decodedRecord) error {
	text, err := p.text(r)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	_, err = p.out.Write(text)
	return err
}

// flush writes what print has kept.
func (p *recordPrinter) flush() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.Flush()
}

func (p *recordPrinter) text(r decodedRecord) ([]byte, error) {
	switch {
	case p.layout != nil:
		text := p.layout.AppendRecord(nil, r.Record)
		if p.terminal {
			text = []byte(textfmt.PrintableLines(string(text)))
		}
		return text, nil
	case p.format == output.FormatYAML:
		text, err := output.ToYAML(showRecord(r, p.metaOnly))
		return fmt.Appendf(nil, "---\n%s", text), err
	}
	text, err := output.ToJSON(showRecord(r, p.metaOnly), p.indent)
	return append(text, '\n'), err
}

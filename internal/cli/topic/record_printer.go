package topic

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/cli/output"
	"varve/internal/cli/topic/recordjson"
)

// printBuffer is in bytes: as many as a pipe holds.
const printBuffer = 64 << 10

// The layouts of the formats that are text.
const (
	textLayout = `%v\n`
	wideLayout = `%t\t%p\t%o\t%d{go#2006-01-02T15:04:05.000Z07:00#}\t%k\t%v\n`
)

// A recordPrinter writes records in one format. It is safe for concurrent use.
type recordPrinter struct {
	format   string
	layout   *kgo.RecordFormatter // nil: JSON or YAML
	json     recordjson.Format
	terminal bool

	mu  sync.Mutex
	out *bufio.Writer
}

// NewRecordPrinter returns a printer for json, yaml, text, wide or a layout of franz-go.
func NewRecordPrinter(out io.Writer, format string) (*recordPrinter, error) {
	p := &recordPrinter{format: format, out: bufio.NewWriterSize(out, printBuffer), terminal: output.IsTerminal(out)}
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
func (p *recordPrinter) print(r recordjson.Record) error {
	text, err := p.render(r)
	if err != nil {
		return err
	}
	return p.write(r.Record, text)
}

// renderBuffers let render allocate its result once, in the right size.
var renderBuffers = sync.Pool{New: func() any { return new([]byte) }}

// render does the part of print that need not be done in order. It returns nil for a layout, which may number its
// records.
func (p *recordPrinter) render(r recordjson.Record) (text []byte, err error) {
	switch {
	case p.layout != nil:
		return nil, nil
	case p.format == output.FormatYAML:
		text, err = output.ToYAML(p.json.Show(r))
		return fmt.Appendf(nil, "---\n%s", text), err
	}

	buffer := renderBuffers.Get().(*[]byte)
	defer renderBuffers.Put(buffer)
	text, err = p.json.Append((*buffer)[:0], r)
	*buffer = append(text, '\n')
	return bytes.Clone(*buffer), err
}

// write is the rest of print. text is the result of render.
func (p *recordPrinter) write(r *kgo.Record, text []byte) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.layout != nil {
		text = p.layout.AppendRecord(p.out.AvailableBuffer(), r)
		if p.terminal {
			text = []byte(textfmt.PrintableLines(string(text)))
		}
	}
	_, err := p.out.Write(text)
	return err
}

// flush writes what print has kept.
func (p *recordPrinter) flush() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.Flush()
}

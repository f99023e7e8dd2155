package topic

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textinput"
)

// streamVerbs matches the parts of a layout with which a field may have any byte, or that say
// themselves how lines end.
var streamVerbs = regexp.MustCompile(`%[TKV]|%.\{(big|little|byte|json|re)|%h\{[^}]*\n|\r|\\r|\\x0[aAdD]`)

// linesPerRecord returns how many lines a layout reads, or 0 if it does not read by line.
func linesPerRecord(layout string) int {
	layout = strings.NewReplacer(`\\`, "_", "%%", "_", `\n`, "\n").Replace(layout)
	if !strings.HasSuffix(layout, "\n") || streamVerbs.MatchString(layout) {
		return 0
	}
	return strings.Count(layout, "\n")
}

const encodingHint = "give --encoding windows-1252 for text, or --encoding binary"

var errShortLine = errors.New("a field or separator is missing")

// lineRecords gives a layout the lines of one record at a time, so that a line that does not fit
// cannot become a part of the next record.
type lineRecords struct {
	lines    *textinput.Lines
	count    int // of lines in a record
	layout   string
	warnings io.Writer

	parser  *kgo.RecordReader // reads pending
	pending pendingLines
}

type pendingLines struct{ bytes.Buffer }

// Read fails with errShortLine at the end: the parser would take io.EOF for the end of a field.
func (p *pendingLines) Read(b []byte) (int, error) {
	if p.Len() == 0 {
		return 0, errShortLine
	}
	return p.Buffer.Read(b)
}

func newLineRecords(in io.Reader, layout string, warnings io.Writer) (l *lineRecords, err error) {
	l = &lineRecords{lines: textinput.NewLines(in), count: linesPerRecord(layout), layout: layout, warnings: warnings}
	l.parser, err = kgo.NewRecordReader(&l.pending, layout)
	return l, err
}

// skips reports whether a line is blank, and the layout makes no value of it.
func (l *lineRecords) skips(line []byte) bool {
	if l.count > 1 || len(bytes.TrimSpace(line)) > 0 {
		return false
	}
	trial := &pendingLines{*bytes.NewBufferString(string(line) + "\n")}
	parser, _ := kgo.NewRecordReader(trial, l.layout) // newLineRecords has checked the layout
	_, err := parser.ReadRecord()
	return err != nil || !strings.Contains(l.layout, "%v")
}

// ReadRecord returns the next record, or io.EOF. An error about the input names the line.
func (l *lineRecords) ReadRecord() (*kgo.Record, error) {
	for i := range l.count {
		line, err := l.lines.Next()
		for err == nil && l.skips(line) {
			line, err = l.lines.Next()
		}
		switch {
		case errors.Is(err, textinput.ErrAmbiguous):
			return nil, fmt.Errorf("%w: %s", err, encodingHint)
		case errors.Is(err, io.EOF) && i > 0:
			return nil, &textinput.Error{Line: l.lines.Number, Err: errShortLine}
		case err != nil:
			return nil, err
		case l.lines.BinaryFrom == l.lines.Number:
			fmt.Fprintf(l.warnings, "note: line %d is not UTF-8 text, so the rest is written byte for byte: %s\n",
				l.lines.Number, encodingHint)
		}
		l.pending.Write(line)
		l.pending.WriteByte('\n')
	}

	record, err := l.parser.ReadRecord()
	if err != nil {
		return nil, &textinput.Error{Line: l.lines.Number, Err: err}
	}
	return record, nil
}

func (l *lineRecords) place() place { return place{line: l.lines.Number} }

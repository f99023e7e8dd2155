package admin

import (
	"bytes"
	"io"
)

// An Event is a line of an operation's report, or else the progress of a copy.
type Event struct {
	Text string        // for people, without a line break; not escaped
	Copy *CopyProgress // nil: the event is Text
}

// CopyProgress says how far the copying of segments has come.
type CopyProgress struct {
	Segments, TotalSegments int
	Bytes, TotalBytes       int64
}

// Progress gets the events of an operation, one at a time. Nil discards them.
type Progress func(Event)

func (p Progress) send(e Event) {
	if p != nil {
		p(e)
	}
}

// Lines returns a writer that sends an event for each complete line.
func (p Progress) Lines() io.Writer { return &lineWriter{progress: p} }

type lineWriter struct {
	progress Progress
	rest     []byte // text whose line has not ended yet
}

// Write implements io.Writer. It never fails.
func (w *lineWriter) Write(text []byte) (int, error) {
	w.rest = append(w.rest, text...)
	for {
		line, rest, ended := bytes.Cut(w.rest, []byte("\n"))
		if !ended {
			return len(text), nil
		}
		w.rest = rest
		w.progress.send(Event{Text: string(line)})
	}
}

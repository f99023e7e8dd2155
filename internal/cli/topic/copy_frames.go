package topic

import (
	"errors"
	"fmt"

	"varve/internal/base/textinput"
	"varve/internal/client/kafkaops/topiccopy"
)

const (
	exportVersion = 1
	// maxExportLine leaves room for the largest record that a broker takes by default, as JSON.
	maxExportLine = 256 << 20
)

// An exportFrame is the first or the last line of a file of varve topic copy. The lines between are records.
type exportFrame struct {
	Begin *exportBegin `json:"export,omitempty"`
	End   *exportEnd   `json:"export_end,omitempty"`
}

type exportBegin struct {
	Version int    `json:"version"`
	Topic   string `json:"topic"`
	topiccopy.Layout
}

type exportEnd struct {
	Records int64 `json:"records"`
}

// exportFrames checks that each export in an input is whole. Several may have been joined.
type exportFrames struct {
	layout  topiccopy.Layout // of the last one, with the most partitions of any
	isOpen  bool
	records int64 // since the last beginning
}

const importPartHint = `Export again, or remove the line with "export" to import what is there`

func (f *exportFrames) add(frame exportFrame) error {
	if frame.Begin != nil {
		return f.begin(frame.Begin)
	}

	if f.isOpen && f.records != frame.End.Records {
		return fmt.Errorf("the export had %d records, and has %d now. %s", frame.End.Records, f.records, importPartHint)
	}
	f.isOpen = false
	return nil
}

func (f *exportFrames) begin(begin *exportBegin) error {
	switch {
	case f.isOpen:
		return errors.New("an export begins, and the one before is cut off. " + importPartHint)
	case begin.Version != exportVersion:
		return fmt.Errorf("the export has version %d, and this program reads %d: use a newer varve", begin.Version,
			exportVersion)
	case begin.Partitions < 1 || begin.Partitions > topiccopy.MaxPartitions:
		return fmt.Errorf("the export has %d partitions: want 1 to %d", begin.Partitions, topiccopy.MaxPartitions)
	}

	f.layout = topiccopy.Layout{Partitions: max(f.layout.Partitions, begin.Partitions), Settings: begin.Settings}
	f.isOpen = true
	f.records = 0
	return nil
}

// checkEnded returns an error if the input, whose last line is given, ends within an export.
func (f *exportFrames) checkEnded(line int) error {
	if !f.isOpen {
		return nil
	}
	return &textinput.Error{Line: line, Err: errors.New("the export is cut off here. " + importPartHint)}
}

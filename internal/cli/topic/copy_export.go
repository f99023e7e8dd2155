package topic

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textinput"
	"varve/internal/cli/topic/recordjson"
	"varve/internal/client/kafkaops/topiccopy"
)

// An exportFile is the target of varve topic copy --to-file.
type exportFile struct {
	path   string // -: stdout
	stdout io.Writer
}

func (e exportFile) run(ctx context.Context, o topiccopy.Options) ([]topiccopy.Partition, error) {
	if e.path == "-" {
		return export(ctx, o, e.stdout)
	}

	// An older export may be the only copy of its records, which may be secret.
	file, err := os.OpenFile(e.path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("--to-file: %s exists: remove it, or name another file", e.path)
	}
	if err != nil {
		return nil, fmt.Errorf("--to-file: %w", err)
	}

	results, err := export(ctx, o, file)
	if err == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return nil, errors.Join(err, os.Remove(e.path))
	}
	return results, nil
}

func export(ctx context.Context, o topiccopy.Options, out io.Writer) ([]topiccopy.Partition, error) {
	w := &exportWriter{topic: o.Source.Name, out: bufio.NewWriter(out), progress: o.Progress}
	results, err := topiccopy.Export(ctx, o, w)
	if err != nil {
		return nil, err
	}
	if err := w.writeLine(exportFrame{End: &exportEnd{Records: w.records}}); err != nil {
		return nil, err
	}
	return results, w.out.Flush()
}

// An exportedRecord is a recordjson.Shown whose headers may have any name.
type exportedRecord struct {
	Topic     string           `json:"topic"`
	Partition int32            `json:"partition"`
	Offset    int64            `json:"offset"`
	Timestamp int64            `json:"timestamp"`
	Headers   []exportedFields `json:"headers,omitempty"`
	exportedFields
}

// exportedFields are those of a record or a header. One that is null is missing.
type exportedFields struct {
	Key        *string `json:"key,omitempty"`
	KeyBytes   []byte  `json:"key_base64,omitempty"`
	Value      *string `json:"value,omitempty"`
	ValueBytes []byte  `json:"value_base64,omitempty"`
}

func exportFields(key, value []byte) (f exportedFields) {
	f.Key, f.KeyBytes = textOrBinary(key)
	f.Value, f.ValueBytes = textOrBinary(value)
	return f
}

// textOrBinary is TextOrBytes, but control characters make data binary: as JSON text, each would take six bytes.
func textOrBinary(data []byte) (*string, []byte) {
	if bytes.ContainsFunc(data, func(r rune) bool { return r < ' ' && r != '\t' && r != '\n' && r != '\r' }) {
		return nil, data
	}
	return recordjson.TextOrBytes(data)
}

// An exportWriter writes JSON lines. Only whole ones leave its buffer.
type exportWriter struct {
	topic    string
	out      *bufio.Writer
	progress func(records int)
	records  int64
}

// Begin implements topiccopy.Exporter.
func (w *exportWriter) Begin(layout topiccopy.Layout) error {
	return w.writeLine(exportFrame{Begin: &exportBegin{Version: exportVersion, Topic: w.topic, Layout: layout}})
}

// Write implements topiccopy.Exporter.
func (w *exportWriter) Write(r *kgo.Record) error {
	line := exportedRecord{Topic: w.topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(),
		exportedFields: exportFields(r.Key, r.Value)}
	for _, h := range r.Headers {
		line.Headers = append(line.Headers, exportFields([]byte(h.Key), h.Value))
	}
	if err := w.writeLine(line); err != nil {
		return fmt.Errorf("offset %d of partition %d: %w", r.Offset, r.Partition, err)
	}

	w.records++
	w.progress(1)
	return nil
}

func (w *exportWriter) writeLine(value any) error {
	var line bytes.Buffer
	encoder := json.NewEncoder(&line)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return err
	}
	if line.Len() > maxExportLine { // no import would read it
		return fmt.Errorf("%w for a line: copy into a topic instead", &textinput.TooLargeError{Limit: maxExportLine})
	}

	// The buffer would pass on the part of the line that fits, and a failed export would end with that.
	if line.Len() > w.out.Available() {
		if err := w.out.Flush(); err != nil {
			return err
		}
	}
	_, err := line.WriteTo(w.out)
	return err
}

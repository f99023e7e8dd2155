package console

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// mostExported and exportTime bound one file. Its last line then has the address of the rest.
	mostExported = 1_000_000
	exportTime   = 5 * time.Minute
)

type exportPage struct {
	Range          url.Values
	Offsets, Limit int64
	Most           int
	Time           time.Duration
}

// An exportedRecord is a line of an export, as varve topic produce -f json reads it. A key or value
// that is null is missing, and one that is no UTF-8 is in base64.
type exportedRecord struct {
	Topic      string           `json:"topic"`
	Key        *string          `json:"key,omitempty"`
	KeyBytes   []byte           `json:"key_base64,omitempty"`
	Value      *string          `json:"value,omitempty"`
	ValueBytes []byte           `json:"value_base64,omitempty"`
	Headers    []exportedHeader `json:"headers,omitempty"`
	Timestamp  int64            `json:"timestamp"`
	Partition  int32            `json:"partition"`
	Offset     int64            `json:"offset"`
}

type exportedHeader struct {
	Key        string  `json:"key"`
	Value      *string `json:"value,omitempty"`
	ValueBytes []byte  `json:"value_base64,omitempty"`
}

// An earlyEnd is the last line of an export that lacks records. varve topic produce fails at it and
// names its first field, so nobody imports a part for the whole.
type earlyEnd struct {
	Why     string `json:"export_is_incomplete"`
	Records int64  `json:"records"` // in the file
	Rest    string `json:"rest"`    // the address of the page that exports the others
}

// exportForm says what an export would have, and what its limits are.
func (v *visit) exportForm() error {
	s, err := v.exportSelection()
	if err != nil {
		return err
	}
	return v.show("export", "topics", s.cursors[0].Topic,
		exportPage{Range: s.rest(), Offsets: s.offsets(), Limit: s.Most, Most: mostExported, Time: exportTime})
}

func (v *visit) exportSelection() (selection, error) {
	all, err := v.topic()
	if err != nil {
		return selection{}, err
	}
	return v.selection(all, mostExported)
}

// export sends the records of a view as a file, while it reads them. After a failure it breaks the
// connection: the status is sent by then, and nothing else makes a browser show the failure.
func (v *visit) export() error {
	s, err := v.exportSelection()
	if err != nil {
		return err
	}

	file := &download{w: v.w, name: s.cursors[0].Topic + ".jsonl"}
	buffer := bufio.NewWriterSize(file, 64<<10)
	lines := json.NewEncoder(buffer)
	lines.SetEscapeHTML(false)
	taken, err := s.scan(exportTime, func(r *kgo.Record) error {
		line, err := exported(r)
		if err != nil {
			return err
		}
		return lines.Encode(line)
	})
	if err != nil && taken == 0 && !file.hasBegun {
		return err
	}

	// These writes fail only if the browser has left.
	if s.hasRest() {
		_ = lines.Encode(earlyEnd{whyEarly(err, taken == s.Most), taken, v.restPage("export", s.rest())})
	}
	file.begin() // an empty file needs its headers, too
	_ = buffer.Flush()
	if err != nil {
		_ = http.NewResponseController(v.w).Flush()
		panic(http.ErrAbortHandler)
	}
	return nil
}

// whyEarly says why a scan has ended before its range.
func whyEarly(err error, isFull bool) string {
	switch {
	case err != nil:
		return problemOf(err).text
	case isFull:
		return "The limit of records is reached."
	}
	return "The limit of time is reached."
}

// exported returns the line of a record. It fails if an import would not give the same bytes.
func exported(r *kgo.Record) (exportedRecord, error) {
	line := exportedRecord{Topic: r.Topic, Timestamp: r.Timestamp.UnixMilli(), Partition: r.Partition, Offset: r.Offset}
	line.Key, line.KeyBytes = textOrBytes(r.Key)
	line.Value, line.ValueBytes = textOrBytes(r.Value)
	for _, h := range r.Headers {
		if !utf8.ValidString(h.Key) {
			return line, badInput("The record at offset %d of partition %d has a header whose name is no UTF-8. JSON "+
				"cannot hold that.", r.Offset, r.Partition)
		}
		header := exportedHeader{Key: h.Key}
		header.Value, header.ValueBytes = textOrBytes(h.Value)
		line.Headers = append(line.Headers, header)
	}
	return line, nil
}

// textOrBytes returns data as text, or as bytes if it is no UTF-8. Both are nil for null.
func textOrBytes(data []byte) (*string, []byte) {
	if data == nil || !utf8.Valid(data) {
		return nil, data
	}
	return new(string(data)), nil
}

// A download is an answer that a browser saves. Until it has begun, a page can take its place.
type download struct {
	w        http.ResponseWriter
	name     string // has to be fit for a header, as the name of a topic that exists is
	hasBegun bool
}

func (d *download) begin() {
	if !d.hasBegun {
		d.w.Header().Set("Content-Type", "application/x-ndjson")
		d.w.Header().Set("Content-Disposition", fmt.Sprintf(`attachment; filename="%s"`, d.name))
		d.hasBegun = true
	}
}

// Write implements io.Writer. A browser that stops reading loses its place after sendTime.
func (d *download) Write(data []byte) (int, error) {
	d.begin()
	_ = http.NewResponseController(d.w).SetWriteDeadline(time.Now().Add(sendTime)) // fails without a connection
	return d.w.Write(data)
}

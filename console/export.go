package console

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/console/internal/recordcsv"
	"varve/internal/registry/serde"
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
	serde.JSONFields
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

// A recordWriter writes the file of an export.
type recordWriter interface {
	Write(*kgo.Record) error
	// WriteIncomplete ends a file that lacks records. The arguments are the fields of earlyEnd.
	WriteIncomplete(why string, records int64, rest string) error
}

type jsonLines struct {
	visit   *visit
	encoder *json.Encoder
}

func (v *visit) newJSONLines(w io.Writer) jsonLines {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	return jsonLines{v, encoder}
}

// Write implements recordWriter.
func (l jsonLines) Write(r *kgo.Record) error {
	line, err := exported(r)
	if err != nil {
		return err
	}
	line.KeySchema, line.KeyDecoded, line.KeyError = l.decode(r, serde.Key)
	line.ValueSchema, line.ValueDecoded, line.ValueError = l.decode(r, serde.Value)
	return l.encoder.Encode(line)
}

func (l jsonLines) decode(r *kgo.Record, field serde.Field) (_ *serde.SchemaInfo, text []byte, failure string) {
	decoded, err := l.visit.decode(r, field)
	if err != nil && !serde.IsPlain(err) {
		return nil, nil, err.Error()
	}
	return decoded.Schema(), decoded.JSON, ""
}

// WriteIncomplete implements recordWriter.
func (l jsonLines) WriteIncomplete(why string, records int64, rest string) error {
	return l.encoder.Encode(earlyEnd{why, records, rest})
}

// decodedRows writes keys and values that have a schema as JSON.
type decodedRows struct {
	recordWriter
	visit *visit
}

// Write implements recordWriter.
func (d decodedRows) Write(r *kgo.Record) error {
	row := *r
	for _, field := range []serde.Field{serde.Key, serde.Value} {
		if decoded, _ := d.visit.decode(r, field); decoded.JSON != nil { // otherwise the row has the bytes
			*field.Of(&row) = decoded.JSON
		}
	}
	return d.recordWriter.Write(&row)
}

// exportForm says what an export would have, and what its limits are.
func (v *visit) exportForm() error {
	s, err := v.exportSelection()
	if err != nil {
		return err
	}
	return v.show("export", "topics", s.Cursors[0].Topic,
		exportPage{Range: s.rest(), Offsets: s.Offsets(), Limit: s.Most, Most: mostExported, Time: exportTime})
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

	format := cmp.Or(v.text("format"), "jsonl")
	file := &download{w: v.w, name: s.Cursors[0].Topic + "." + format}
	buffer := bufio.NewWriterSize(file, 64<<10)
	var out recordWriter
	switch format {
	case "jsonl":
		out, file.contentType = v.newJSONLines(buffer), "application/x-ndjson"
	case "csv":
		out, file.contentType = recordcsv.NewWriter(buffer), "text/csv; charset=utf-8"
		if v.text("decode") != "" {
			out = decodedRows{out, v}
		}
	default:
		return badInput("The format has to be jsonl or csv.")
	}
	taken, err := s.Scan(v.ctx, s.Most, exportTime, out.Write)
	if err != nil && taken == 0 && !file.hasBegun {
		return err
	}

	// These writes fail only if the browser has left.
	if s.HasRest() || err != nil {
		rest := s.rest()
		rest["format"], rest["decode"] = v.r.Form["format"], v.r.Form["decode"]
		_ = out.WriteIncomplete(whyEarly(err, taken == s.Most), taken, v.restPage("export", rest))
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
	w           http.ResponseWriter
	name        string // has to be fit for a header, as the name of a topic that exists is
	contentType string
	hasBegun    bool
}

func (d *download) begin() {
	if !d.hasBegun {
		d.w.Header().Set("Content-Type", d.contentType)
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

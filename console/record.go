package console

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/console/internal/display"
	"varve/console/internal/records"
	"varve/internal/registry/serde"
)

// record shows one record, or sends the bytes of its value as a file.
func (v *visit) record() error {
	record, err := v.chosenRecord()
	if err != nil {
		return err
	}
	if v.text("view") != "file" {
		m := alone
		m.raw = v.text("view") == "hex" || v.text("view") == "text"
		return v.show("record", "topics", record.Topic, v.messageOf(record, m))
	}

	v.w.Header().Set("Content-Type", "application/octet-stream")
	v.w.Header().Set("Content-Disposition", fmt.Sprintf(`attachment; filename="%s-%d-%d.bin"`, record.Topic,
		record.Partition, record.Offset))
	_, _ = v.w.Write(record.Value) // fails if the browser has left
	return nil
}

// chosenRecord reads the record that the fields partition and offset name.
func (v *visit) chosenRecord() (*kgo.Record, error) {
	all, err := v.topic(toRead)
	if err != nil {
		return nil, err
	}
	chosen, err := v.chosen(all)
	if err != nil {
		return nil, err
	}
	offset, err := v.number("offset", 0)
	if err != nil {
		return nil, err
	}

	p := chosen[0]
	has := v.logRanges(chosen[:1], false)[p.PartitionName]
	if has.Err != nil {
		return nil, has.Err
	}
	if offset >= has.Start && offset < has.End {
		got, err := v.fetch(p, offset, 1, false)
		if err != nil {
			return nil, err
		}
		if len(got.Records) > 0 && got.Records[0].Offset == offset {
			return got.Records[0], nil
		}
	}
	return nil, &problem{http.StatusNotFound, fmt.Sprintf("Partition %d has no record at offset %d. It begins at %d, "+
		"and its next record gets %d.", p.Partition, offset, has.Start, has.End)}
}

// nullHeader follows the name of a header whose value is null.
const nullHeader = " (null)"

// A draft is what the form for a new record has.
type draft struct {
	Partition, Key, Value, Headers string
	Hex                            bool     // key, value and the values of headers are written in hex
	Tombstone                      bool     // the value is null
	EmptyKey                       bool     // a blank key is empty, and not null
	KeyEncoding, ValueEncoding     encoding // what has a schema is JSON, never hex
	Mistake                        string
}

// produceForm shows an empty form, or one with a copy of the record that the address names.
func (v *visit) produceForm() error {
	all, err := v.topic(toWrite)
	if err != nil {
		return err
	}

	var d draft
	if v.text("offset") != "" {
		record, err := v.chosenRecord()
		if err != nil {
			return err
		}
		var key, value encoding
		if v.text("decode") != "" {
			key, value = v.decodeForEditing(record, serde.Key), v.decodeForEditing(record, serde.Value)
		}
		if d, err = draftOf(record); err != nil {
			return err
		}
		if d.KeyEncoding = key; key.Schema != "" {
			d.Key = string(record.Key)
		}
		if d.ValueEncoding = value; value.Schema != "" {
			d.Value = string(record.Value)
		}
	}
	return v.show("produce", "topics", all[0].Topic, d)
}

// draftOf returns a draft that makes a copy of a record. It is in hex if a form would change a byte
// of the text.
func draftOf(r *kgo.Record) (draft, error) {
	isLine := func(data []byte) bool { return display.IsText(data) && !strings.ContainsAny(string(data), "\r\n") }
	d := draft{Partition: fmt.Sprint(r.Partition), Tombstone: r.Value == nil, EmptyKey: r.Key != nil && len(r.Key) == 0}
	d.Hex = !isLine(r.Key) || !display.IsText(r.Value) || strings.Contains(string(r.Value), "\r")
	for _, h := range r.Headers {
		if !isLine([]byte(h.Key)) || strings.Contains(h.Key, "=") {
			return d, badInput("The name of a header of this record does not fit in the form.")
		}
		d.Hex = d.Hex || !isLine(h.Value)
	}

	encode := func(data []byte) string { return string(data) }
	if d.Hex {
		encode = hex.EncodeToString
	}
	d.Key = encode(r.Key)
	d.Value = encode(r.Value)
	var lines strings.Builder
	for _, h := range r.Headers {
		if h.Value == nil {
			lines.WriteString(h.Key + nullHeader + "\n")
		} else {
			lines.WriteString(h.Key + "=" + encode(h.Value) + "\n")
		}
	}
	d.Headers = lines.String()
	return d, nil
}

// record returns the record of a draft, without its topic and partition.
func (d draft) record() (*kgo.Record, error) {
	var mistake error
	decode := func(text string, e encoding) []byte {
		if !d.Hex || e.Schema != "" {
			return []byte(text)
		}
		data, err := hex.DecodeString(strings.Join(strings.Fields(text), ""))
		if err != nil {
			mistake = badInput("In hex, each byte is two of the digits 0 to 9 and a to f.")
		}
		return data
	}

	r := &kgo.Record{}
	if d.Key != "" || d.EmptyKey {
		r.Key = decode(d.Key, d.KeyEncoding)
	}
	if !d.Tombstone {
		r.Value = decode(d.Value, d.ValueEncoding)
	}
	for line := range strings.FieldsFuncSeq(d.Headers, func(r rune) bool { return r == '\n' }) {
		name, value, found := strings.Cut(line, "=")
		if bare, isNull := strings.CutSuffix(line, nullHeader); isNull && !found {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: bare})
			continue
		}
		if !found {
			return nil, badInput("Write each header on a line of its own, as name=value or name%s.", nullHeader)
		}
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: decode(value, encoding{})})
	}
	return r, mistake
}

// produce writes the record of the form. After a failure the form comes back as it was filled in.
func (v *visit) produce() error {
	all, err := v.topic(toWrite)
	if err != nil {
		return err
	}
	name := all[0].Topic

	// Browsers send the end of each line as CR LF.
	field := func(name string) string { return strings.ReplaceAll(v.r.PostForm.Get(name), "\r\n", "\n") }
	d := draft{Partition: v.text("partition"), Key: field("key"), Value: field("value"), Headers: field("headers"),
		Hex: field("hex") != "", Tombstone: field("tombstone") != "", EmptyKey: field("emptykey") != "",
		KeyEncoding:   encoding{v.text("keyschema"), v.text("keymessage")},
		ValueEncoding: encoding{v.text("valueschema"), v.text("valuemessage")}}

	record, unreadable := d.record()
	chosen, missing := v.chosen(all)
	err = cmp.Or(unreadable, missing)
	if err == nil {
		record.Topic = name
		err = cmp.Or(v.encode(record, serde.Key, d.KeyEncoding), v.encode(record, serde.Value, d.ValueEncoding))
	}
	if err == nil {
		record.Partition = chosen[records.IndexByKey(record, len(chosen))].Partition
		err = v.client.ProduceSync(v.ctx, record).FirstErr()
	}
	if err != nil {
		d.Mistake = problemOf(err).text
		return v.show("produce", "topics", name, d)
	}
	return v.redirect(link("topics/"+name+"/produce", "written", record.Offset, "into", record.Partition))
}

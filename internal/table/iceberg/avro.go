package iceberg

import (
	"bytes"
	"compress/flate"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/avro"
	"github.com/twmb/avro/ocf"
)

const avroInt, avroLong, avroString, avroBytes, avroBoolean = `"int"`, `"long"`, `"string"`, `"bytes"`, `"boolean"`

// Engines find fields by the ids that the specification gives them.
var entrySchema = sync.OnceValue(func() *avro.Schema {
	return avro.MustParse(avroRecord("manifest_entry",
		required(0, "status", avroInt),
		optional(1, "snapshot_id", avroLong),
		optional(3, "sequence_number", avroLong),
		optional(4, "file_sequence_number", avroLong),
		required(2, "data_file", avroRecord("r2",
			required(134, "content", avroInt),
			required(100, "file_path", avroString),
			required(101, "file_format", avroString),
			required(102, "partition", avroRecord("r102")),
			required(103, "record_count", avroLong),
			required(104, "file_size_in_bytes", avroLong),
			optional(108, "column_sizes", avroMap(117, 118, avroLong)),
			optional(109, "value_counts", avroMap(119, 120, avroLong)),
			optional(110, "null_value_counts", avroMap(121, 122, avroLong)),
			optional(137, "nan_value_counts", avroMap(138, 139, avroLong)),
			optional(125, "lower_bounds", avroMap(126, 127, avroBytes)),
			optional(128, "upper_bounds", avroMap(129, 130, avroBytes)),
			optional(132, "split_offsets", avroArray(133, avroLong))))))
})

var manifestSchema = sync.OnceValue(func() *avro.Schema {
	return avro.MustParse(avroRecord("manifest_file",
		required(500, "manifest_path", avroString),
		required(501, "manifest_length", avroLong),
		required(502, "partition_spec_id", avroInt),
		required(517, "content", avroInt),
		required(515, "sequence_number", avroLong),
		required(516, "min_sequence_number", avroLong),
		required(503, "added_snapshot_id", avroLong),
		required(504, "added_files_count", avroInt),
		required(505, "existing_files_count", avroInt),
		required(506, "deleted_files_count", avroInt),
		required(512, "added_rows_count", avroLong),
		required(513, "existing_rows_count", avroLong),
		required(514, "deleted_rows_count", avroLong),
		optional(507, "partitions", avroArray(508, avroRecord("r508",
			required(509, "contains_null", avroBoolean),
			optional(518, "contains_nan", avroBoolean),
			optional(510, "lower_bound", avroBytes),
			optional(511, "upper_bound", avroBytes))))))
})

func required(id int, name, typ string) string {
	return fmt.Sprintf(`{"name":%q,"type":%s,"field-id":%d}`, name, typ, id)
}

func optional(id int, name, typ string) string {
	return fmt.Sprintf(`{"name":%q,"type":["null",%s],"default":null,"field-id":%d}`, name, typ, id)
}

func avroRecord(name string, fields ...string) string {
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(fields, ","))
}

func avroArray(elementID int, typ string) string {
	return fmt.Sprintf(`{"type":"array","items":%s,"element-id":%d}`, typ, elementID)
}

// avroMap is a map with int keys, which Avro lacks.
func avroMap(keyID, valueID int, typ string) string {
	return fmt.Sprintf(`{"type":"array","logicalType":"map","items":%s}`, avroRecord(
		fmt.Sprintf("k%d_v%d", keyID, valueID), required(keyID, "key", avroInt), required(valueID, "value", typ)))
}

// deflate reuses compressors. The library's codec allocates one, of over 1 MB, for each block.
type deflate struct{ ocf.Codec }

var compressors sync.Pool

func (deflate) Compress(block []byte) ([]byte, error) {
	w, ok := compressors.Get().(*flate.Writer)
	if !ok {
		w, _ = flate.NewWriter(nil, flate.BestSpeed) // the level is valid
	}
	defer compressors.Put(w)
	var out bytes.Buffer
	w.Reset(&out)
	_, err := w.Write(block)
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}

func writeAvro[T any](schema *avro.Schema, records []T, header map[string]string) ([]byte, error) {
	meta := map[string][]byte{"format-version": []byte(strconv.Itoa(formatVersion))}
	for key, value := range header {
		meta[key] = []byte(value)
	}
	var file bytes.Buffer
	w, err := ocf.NewWriter(&file, schema, ocf.WithMetadata(meta), ocf.WithCodec(deflate{ocf.DeflateCodec(0)}))
	if err != nil {
		return nil, err
	}
	for i := 0; i < len(records) && err == nil; i++ {
		err = w.Encode(&records[i])
	}
	err = errors.Join(err, w.Close())
	return file.Bytes(), err
}

func readAvro[T any](data []byte) (records []T, err error) {
	r, err := ocf.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	for {
		var record T
		if err := r.Decode(&record); errors.Is(err, io.EOF) {
			return records, nil
		} else if err != nil {
			return nil, err
		}
		records = append(records, record)
	}
}

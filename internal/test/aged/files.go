package aged

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/google/uuid"

	"varve/internal/table"
	"varve/internal/table/datafile"
)

// Zeros before its footer bring a data file to 140 MB.
const (
	zeroBytes    = 256 << 10
	paddingBytes = 534 * zeroBytes
)

var zeros = sync.OnceValue(func() *block { return newBlock(make([]byte, zeroBytes)) })

type dataFile struct {
	listed
	number int // from the oldest
}

// fileOffsets returns the offsets [start, end) that a data file covers in its first partition.
func (t *Topic) fileOffsets(number int) (start, end int64) {
	all, i, n := t.Offset(t.Segments), int64(number/t.Writers), int64(t.Files/t.Writers)
	return all * i / n, all * (i + 1) / n
}

// parquet returns the bytes of a data file before and after its padding.
func (t *Topic) parquet(number int) (rows, footer []byte) {
	var buf bytes.Buffer
	start, _ := t.fileOffsets(number)
	w := datafile.NewWriter(&buf, table.BaseSchema())
	w.Column(table.FieldPartition).SetInt(int32(number % t.Writers))
	w.Column(table.FieldOffset).SetLong(start)
	w.Column(table.FieldTimestamp).SetLong(1000 * t.Time(start))
	w.Column(table.FieldTombstone).SetBool(false)
	if err := errors.Join(w.EndRow(), w.Close()); err != nil {
		panic(err) // the row does not fit the base schema any more
	}
	data := buf.Bytes() // it ends with the footer's CRC, the footer, its length and the magic
	at := len(data) - 12 - int(binary.LittleEndian.Uint32(data[len(data)-8:]))
	return data[:at], data[at:]
}

func (t *Topic) file(f dataFile) *io.SectionReader {
	rows, footer := t.parquet(f.number)
	return io.NewSectionReader(pieces(func(at int64) []byte {
		if at < int64(len(rows)) {
			return rows[at:]
		}
		if at -= int64(len(rows)); at < paddingBytes {
			return zeros().data[at%zeroBytes:]
		}
		return footer[at-paddingBytes:]
	}), 0, f.Size)
}

func (t *Topic) prepareFiles() error {
	if t.Files > 0 && (t.Table == uuid.Nil || t.Writers > t.Partitions) {
		return errors.New("files need a table that table-commit has created, and a partition for each writer")
	}
	prefix := (&table.Table{ID: t.Table, Topic: t.ID}).Prefix() + "data/"
	t.files = make([]dataFile, t.Files)
	for i := range t.files {
		rows, footer := t.parquet(i)
		crc := crc32.Checksum(rows, castagnoli)
		for range paddingBytes / zeroBytes {
			crc = zeros().update(crc, nil)
		}
		key := prefix + uuid.NewMD5(uuid.Nil, fmt.Append(nil, i)).String() +
			table.ChecksumTag(crc32.Update(crc, castagnoli, footer)) + "parquet"
		_, end := t.fileOffsets(i)
		t.files[i] = dataFile{listedAt(key, int64(len(rows)+paddingBytes+len(footer)), t.Time(end)), i}
	}
	slices.SortFunc(t.files, func(a, b dataFile) int { return cmp.Compare(a.Key, b.Key) })
	return nil
}

// searchFiles returns the index of the first data file whose key is not below key.
func (t *Topic) searchFiles(key string) (i int, found bool) {
	return slices.BinarySearchFunc(t.files, key, func(f dataFile, key string) int { return cmp.Compare(f.Key, key) })
}

// insertFiles returns the statements that make the files live, and have the table's metadata written anew.
func (t *Topic) insertFiles() (statements []string) {
	values := make([]string, t.Files)
	for _, f := range t.files {
		start, end := t.fileOffsets(f.number)
		values[f.number] = fmt.Sprintf("(%d,'%s',%d,%d,%d,%d,%d,%d)", f.number+1, f.Key, f.Size, f.number%t.Writers,
			start, end, t.Time(start), t.Time(end)/1000)
	}
	// Real partitions have different offsets, which Postgres cannot compress as it would equal ones.
	const skew = `CASE WHEN p = writer OR %[1]s IN (0, %[2]d) THEN %[1]s
		ELSE %[1]s - (hashint8(%[1]s + p) & 2147483647) %% %[3]d END`
	_, each := t.fileOffsets(0)
	all := t.Offset(t.Segments)
	for some := range slices.Chunk(values, 1000) {
		statements = append(statements, fmt.Sprintf(`INSERT INTO iceberg_object (key, topic_id, table_id, state, bytes,
				row_count, min_time, max_time, partitions, starts, ends, added, created_at, changed_at)
			SELECT key, '%s', '%s', 2, bytes, 1, ms, ms, partitions, starts, ends, n, to_timestamp(at), to_timestamp(at)
			FROM (VALUES %s) AS f (n, key, bytes, writer, s, e, ms, at),
				LATERAL (SELECT array_agg(p) AS partitions, array_agg(%s) AS starts, array_agg(%s) AS ends
					FROM generate_series(writer, %d, %d) AS p) AS ranges`, t.ID, t.Table, strings.Join(some, ","),
			fmt.Sprintf(skew, "s", all, each), fmt.Sprintf(skew, "e", all, each), t.Partitions-1, t.Writers))
	}
	return append(statements, fmt.Sprintf(`INSERT INTO iceberg_claim (table_id, partition, start_offset, end_offset)
			SELECT '%[1]s', generate_series(0, %[2]d), 0, %[3]d;
		UPDATE iceberg_table SET stale = true, revision = gen_random_uuid(), sequence = sequence + %[4]d
			WHERE table_id = '%[1]s'`,
		t.Table, t.Partitions-1, all, t.Files))
}

package datafile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// ErrDamaged is wrapped by errors about a file's content. Errors of readers and writers are passed on without it.
var ErrDamaged = errors.New("damaged data file")

func damaged(cause any) error { return fmt.Errorf("%w: %v", ErrDamaged, cause) }

const (
	tailBytes = 256 << 10 // the first read: most footers, and all of a small file
	readBytes = 8 << 20
)

// A reader goes once through the row groups of a file.
type reader struct {
	src      io.ReaderAt
	size     int64
	window   []byte // the last read
	offset   int64  // of window
	elements []format.SchemaElement
	leaves   []leaf
	footer   *thrift.Decoder // before the next row group
	groups   int             // that are left
}

type leaf struct {
	physical
	id       int
	repeated bool // below a list or a map
}

func newReader(src io.ReaderAt, size int64) (*reader, error) {
	r := &reader{src: src, size: size}
	n := max(8, min(size, tailBytes))
	b, err := r.read(size-n, n, 0)
	if err != nil {
		return nil, err
	}
	if !bytes.HasSuffix(b, []byte(magic)) {
		return nil, damaged("it does not end like Parquet")
	}
	n = 4 + int64(binary.LittleEndian.Uint32(b[n-8:]))
	if b, err = r.read(size-8-n, n, 0); err != nil {
		return nil, err
	}
	if crc32.ChecksumIEEE(b[4:]) != binary.LittleEndian.Uint32(b) {
		return nil, damaged("the footer's checksum is wrong")
	}
	in := compact.NewReaderFromBytes(bytes.Clone(b[4:]))
	r.footer = thrift.NewDecoder(in)
	for _, field := range []any{new(int32), &r.elements, new(int64)} {
		_, err := in.ReadField()
		if err = errors.Join(err, r.footer.Decode(field)); err != nil {
			return nil, damaged(err)
		}
	}
	_, err = in.ReadField()
	list, listErr := in.ReadList()
	if err = errors.Join(err, listErr); err != nil {
		return nil, damaged(err)
	}
	r.groups = int(list.Size)
	below := int32(0) // the elements that are still to come below a repeated one
	for _, e := range r.elements {
		if e.Type.Valid {
			r.leaves = append(r.leaves, leaf{physicalOf(&e), int(e.FieldID), below > 0})
		}
		if below > 0 || e.RepetitionType.V == format.Repeated {
			below = max(0, below-1) + e.NumChildren.V
		}
	}
	return r, nil
}

// read returns n bytes, which are valid until the next call. If it has to read, it asks for at least ahead bytes.
func (r *reader) read(offset, n, ahead int64) ([]byte, error) {
	if offset < 0 || n < 0 || n > r.size-offset {
		return nil, damaged("it names bytes outside itself")
	}
	if offset < r.offset || offset+n > r.offset+int64(len(r.window)) {
		want := int(min(max(n, ahead), r.size-offset))
		if want > cap(r.window) {
			r.window = make([]byte, want)
		}
		got, err := r.src.ReadAt(r.window[:want], offset)
		r.window, r.offset = r.window[:got], offset
		if got < want && err == io.EOF { // a wrapped EOF is a broken connection
			return nil, damaged("it is shorter than recorded")
		} else if got < want {
			return nil, fmt.Errorf("read data file: %w", err)
		}
	}
	return r.window[offset-r.offset:][:n], nil
}

// eachGroup calls visit for each row group, until it fails.
func (r *reader) eachGroup(visit func(*format.RowGroup) error) error {
	for r.groups > 0 {
		g, err := r.nextGroup()
		if err == nil {
			err = visit(g)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *reader) nextGroup() (*format.RowGroup, error) {
	var g format.RowGroup
	r.groups--
	if err := r.footer.Decode(&g); err != nil {
		return nil, damaged(err)
	}
	if len(g.Columns) != len(r.leaves) {
		return nil, damaged("a row group lacks columns")
	}
	return &g, nil
}

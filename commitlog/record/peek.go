package record

import "encoding/binary"

// Peek is Skim for callers that read how keys and values begin. Key and Value have at least their first n bytes. So
// has the last header of each name in headers; other headers may be missing. n is more than the length of any name.
func (b Batch) Peek(n int, headers []string, visit func(r *Record) error) error {
	return b.walk(0, &excerpt{n: n, names: headers, values: make([]keptBytes, len(headers))}, visit)
}

// LastHeader returns the value of r's last header with a name, or nil. It aliases the record's buffer.
func (r *Record) LastHeader(name string) (last []byte) {
	rest := r.Headers
	for range r.HeaderCount {
		var key, value []byte
		key, rest, _ = nullable(rest) // the walk has checked them
		value, rest, _ = nullable(rest)
		if string(key) == name {
			last = value
		}
	}
	return last
}

// An excerpt is what a walk keeps of a record that is larger than its buffer. The zero value keeps nothing.
type excerpt struct {
	n     int // bytes of each field
	names []string

	key, value, name keptBytes
	values           []keptBytes // of names
	headers          []byte
}

// keptBytes is the beginning of a field, in a buffer that the next record reuses.
type keptBytes struct {
	buf     []byte
	present bool
}

func (k *keptBytes) bytes() []byte {
	switch {
	case !k.present:
		return nil
	case k.buf == nil:
		return []byte{}
	}
	return k.buf
}

// passHeader reads one header.
func (e *excerpt) passHeader(f *fields) {
	if f.pass(&e.name, e.n) == nil {
		f.fail(errNoRecord)
	}
	for i, name := range e.names {
		if name == string(e.name.buf) {
			f.pass(&e.values[i], e.n)
			return
		}
	}
	f.pass(&e.name, 0)
}

// takeHeaders encodes the headers that were kept, and forgets them.
func (e *excerpt) takeHeaders() (headers []byte, count int32) {
	e.headers = e.headers[:0]
	for i, name := range e.names {
		if v := &e.values[i]; v.present {
			e.headers = append(binary.AppendVarint(e.headers, int64(len(name))), name...)
			e.headers = append(binary.AppendVarint(e.headers, int64(len(v.buf))), v.buf...)
			v.present = false
			count++
		}
	}
	return e.headers, count
}

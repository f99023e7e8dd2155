package avro

// A Reader reads a payload value by value, with the checks of Validate. The slices that it returns are parts of the
// payload, except JSON's. It is used by one goroutine.
type Reader struct{ d decoder }

// Reset begins a payload.
func (r *Reader) Reset(root Type, payload []byte) {
	r.d = decoder{in: payload}
	r.d.begin(root.n)
}

// End returns an error if bytes are left.
func (r *Reader) End() error { return r.d.end() }

// Boolean reads a boolean.
func (r *Reader) Boolean() (bool, error) { return r.d.boolean() }

// Integer reads an int or a long.
func (r *Reader) Integer(t Type) (int64, error) { return r.d.integer(t.n) }

// Float reads a float or a double.
func (r *Reader) Float(t Type) (float64, error) { return r.d.float(t.n.bits()) }

// Text reads a string, or the key of a map. The caller checks that it is UTF-8.
func (r *Reader) Text() ([]byte, error) {
	size, err := r.d.long()
	if err != nil {
		return nil, err
	}
	return r.d.take(size)
}

// Bytes reads bytes or a fixed.
func (r *Reader) Bytes(t Type) ([]byte, error) { return r.d.bytes(t.n) }

// Index reads the position of a union's branch or an enum's symbol.
func (r *Reader) Index(t Type) (int, error) {
	return r.d.index(t.n, len(t.n.branches)+len(t.n.symbols))
}

// Items calls read for each item of an array or a map. Items may take no bytes, so read must limit their number.
func (r *Reader) Items(read func(index int) error) error { return r.d.blocks(read) }

// JSON reads any value as Decode prints it, and fails soon after maxBytes. The next call overwrites the result.
func (r *Reader) JSON(t Type, maxBytes int) ([]byte, error) {
	d := &r.d
	if d.trial == nil {
		d.trial = newEncoder(d.in)
	}
	d.out, d.maxOut, d.printing = d.out[:0], maxBytes, true
	err := d.value(t.n, 0)
	d.printing = false
	return d.out, err
}

// InField adds a field to the path in an error's message.
func InField(name string, err error) error { return inField(name, err) }

package recordkey

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"io"
	"slices"
	"strconv"
	"sync"

	"varve/internal/registry/schema"
)

// maxZeros is how many zeros a number is padded with. Beyond that it has an exponent, so a key cannot expand much.
const maxZeros = 40

var errDepth = errors.New("nested too deep")

// A scanner reads strict JSON: it refuses duplicate names and invalid UTF-8, which would make different keys equal.
type scanner struct {
	jsontext.Decoder
	buffer bytes.Buffer
}

var scanners = sync.Pool{New: func() any { return new(scanner) }}

// newScanner returns a scanner that the caller releases.
func newScanner(text []byte) *scanner {
	s := scanners.Get().(*scanner)
	s.reset(text)
	return s
}

func (s *scanner) reset(text []byte) {
	s.buffer = *bytes.NewBuffer(text)
	s.Reset(&s.buffer)
}

// release leaves no key in the pool.
func (s *scanner) release() {
	s.reset(nil)
	scanners.Put(s)
}

func (s *scanner) atEnd() bool {
	_, err := s.ReadToken()
	return err == io.EOF //nolint:errorlint // the decoder does not wrap it at the end of a value
}

// name reads the name of a member. The result may alias the text.
func (s *scanner) name() ([]byte, error) {
	quoted, err := s.ReadValue()
	if err != nil {
		return nil, err
	}
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1], nil
	}
	return jsontext.AppendUnquote(nil, quoted)
}

// canonical returns Key.JSON, or nil unless text is one valid value. converted says that f has made a number.
//
// RFC 8785 would not do, since it rounds numbers to doubles.
func canonical(text []byte, f form) (out []byte, converted bool) {
	p := printer{in: newScanner(text), out: make([]byte, 0, len(text))}
	defer p.in.release()
	if err := p.value(f, 0); err != nil || !p.in.atEnd() {
		return nil, false
	}
	return p.out, p.converted
}

// A printer writes what it reads in canonical form.
type printer struct {
	in        *scanner
	out       []byte
	converted bool
}

func (p *printer) value(f form, depth int) error {
	switch kind := p.in.PeekKind(); {
	case depth > schema.MaxDepth:
		return errDepth
	case kind == '[':
		return p.array(f, depth)
	case kind == '{' && f.number == nil:
		return p.object(f, depth)
	}

	raw, err := p.in.ReadValue()
	if err != nil {
		return err
	}
	if kind := raw.Kind(); f.number != nil && (kind == '"' || kind == '{') {
		if number := f.number(raw); number != nil {
			raw, p.converted = number, true
		}
	}

	switch raw.Kind() {
	case '0':
		p.out, err = appendNumber(p.out, raw)
	case '"':
		p.out, err = jsontext.AppendFormat(p.out, raw) // with as few escapes as possible
	case '{':
		err = errors.New("an object is not the number that its schema declares")
	default:
		p.out = append(p.out, raw...)
	}
	return err
}

func (p *printer) array(f form, depth int) error {
	_, err := p.in.ReadToken()
	p.out = append(p.out, '[')
	for i := 0; err == nil && p.in.PeekKind() != ']'; i++ {
		if i > 0 {
			p.out = append(p.out, ',')
		}
		err = p.value(f, depth+1)
	}
	if err != nil {
		return err
	}

	p.out = append(p.out, ']')
	_, err = p.in.ReadToken()
	return err
}

func (p *printer) object(f form, depth int) error {
	if _, err := p.in.ReadToken(); err != nil {
		return err
	}
	start := len(p.out)
	ends := make([]int, 0, 8) // of the members, from start on
	for p.in.PeekKind() != '}' {
		before := len(p.out)
		if err := p.member(f, depth); err != nil {
			return err
		}
		if len(p.out) > before {
			ends = append(ends, len(p.out)-start)
		}
	}

	// Names are distinct and end with a quote, so they alone decide the order.
	unsorted := bytes.Clone(p.out[start:])
	members := make([][]byte, 0, 8)
	from := 0
	for _, end := range ends {
		members, from = append(members, unsorted[from:end]), end
	}
	slices.SortFunc(members, bytes.Compare)

	p.out = append(p.out[:start], '{')
	for i, member := range members {
		if i > 0 {
			p.out = append(p.out, ',')
		}
		p.out = append(p.out, member...)
	}
	p.out = append(p.out, '}')
	_, err := p.in.ReadToken()
	return err
}

// member prints nothing for null, so that a new optional field changes no key.
func (p *printer) member(f form, depth int) error {
	name, err := p.in.name()
	if err != nil {
		return err
	}
	before, child := len(p.out), f.of(name)
	if p.out, err = jsontext.AppendQuote(p.out, name); err != nil {
		return err
	}
	if p.in.PeekKind() == 'n' {
		p.out = p.out[:before]
		return p.in.SkipValue()
	}
	p.out = append(p.out, ':')
	return p.value(child, depth+1)
}

// appendNumber prints a valid number without needless zeros, and never rounds it.
func appendNumber(out, number []byte) ([]byte, error) {
	var exponent int
	if i := bytes.IndexAny(number, "eE"); i >= 0 {
		parsed, err := strconv.ParseInt(string(number[i+1:]), 10, 31)
		if err != nil {
			return out, err
		}
		number, exponent = number[:i], int(parsed)
	}
	whole, fraction, _ := bytes.Cut(number, []byte("."))
	all := bytes.TrimLeft(append(append(make([]byte, 0, 32), whole...), fraction...), "-0")
	digits := bytes.TrimRight(all, "0")
	exponent += len(all) - len(digits) - len(fraction)
	if len(digits) == 0 {
		return append(out, '0'), nil
	}

	if number[0] == '-' {
		out = append(out, '-')
	}
	switch point := len(digits) + exponent; {
	case exponent > maxZeros || -point > maxZeros:
		out = append(append(out, digits...), 'e')
		return strconv.AppendInt(out, int64(exponent), 10), nil
	case exponent >= 0:
		return appendZeros(append(out, digits...), exponent), nil
	case point > 0:
		out = append(append(out, digits[:point]...), '.')
		return append(out, digits[point:]...), nil
	default:
		return append(appendZeros(append(out, "0."...), -point), digits...), nil
	}
}

func appendZeros(out []byte, n int) []byte {
	for range n {
		out = append(out, '0')
	}
	return out
}

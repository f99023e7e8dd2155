package textinput

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"varve/internal/base/textfmt"
)

// Limit is the size of the largest file that is read whole, and of the largest line or record of a stream.
const Limit = 32 << 20

// A TooLargeError says that input has passed its limit, in bytes.
type TooLargeError struct{ Limit int }

// Error names the limit.
func (e *TooLargeError) Error() string {
	return fmt.Sprintf("it is larger than the limit of %s", textfmt.Bytes(int64(e.Limit)))
}

// A Bounded reader fails with a *TooLargeError once more than Limit bytes were read of one record. Below a buffer, it
// may let a record pass that is too large by less than maxRead. It is not safe for concurrent use.
type Bounded struct {
	Limit     int
	LineFeeds int // that were read so far

	in   io.Reader
	used int
	err  error // of in; a terminal reports its end only once
}

// maxRead bounds how far a buffer reads ahead.
const maxRead = 32 << 10

// NewBounded returns a reader with the usual Limit.
func NewBounded(in io.Reader) *Bounded { return &Bounded{Limit: Limit, in: in} }

// NextRecord begins to count anew.
func (b *Bounded) NextRecord() { b.used = 0 }

// Read implements io.Reader.
func (b *Bounded) Read(p []byte) (n int, err error) {
	if b.used > b.Limit {
		return 0, &TooLargeError{b.Limit}
	}
	if b.err != nil {
		return 0, b.err
	}

	n, b.err = b.in.Read(p[:min(len(p), maxRead, b.Limit+1-b.used)])
	b.used += n
	b.LineFeeds += bytes.Count(p[:n], []byte("\n"))
	if n > 0 { // the next call reports the error, or the limit
		return n, nil
	}
	return 0, b.err
}

// ReadAll returns the bytes of a file, such as standard input. Beyond Limit it stops with an *Error whose File is name.
func ReadAll(name string, in io.Reader) ([]byte, error) {
	bounded := NewBounded(in)
	data, err := io.ReadAll(bounded)
	if _, ok := errors.AsType[*TooLargeError](err); ok {
		return nil, fileTooLarge(name, data)
	}
	return data, err
}

// ReadBytes is os.ReadFile with the limit of ReadAll.
func ReadBytes(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // it is only read
	return ReadAll(path, file)
}

// fileTooLarge names the line in which data passes Limit.
func fileTooLarge(name string, data []byte) error {
	return &Error{File: name, Line: 1 + bytes.Count(data[:Limit], []byte("\n")),
		Err: fmt.Errorf("%w for a file: check that it is the right one, or split it", &TooLargeError{Limit})}
}

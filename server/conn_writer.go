package server

import (
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"varve/commitlog"
)

const (
	// copyBelow is the size (bytes) up to which a piece of memory is copied behind what is gathered
	// rather than sent by itself.
	copyBelow = 4 << 10
	// maxGathered bounds the buffer that an idle connection keeps, in bytes.
	maxGathered = 2 * flushAbove
	// sendStep is how many bytes the peer gets the timeout for. A large answer may take it longer.
	sendStep = 1 << 20
)

// connWriter is the sending side of a connection. It gathers bytes until flush, and sends record
// bytes from where they are: memory by writev with what was gathered before it, files by sendfile.
// Only the goroutine that writes the connection's answers uses it.
type connWriter struct {
	conn    net.Conn
	timeout time.Duration   // for the peer to take one step
	moves   chan<- struct{} // gets a signal before each step, if there is room; may be nil
	buf     []byte          // what was gathered
	vec     net.Buffers     // of one writev, reused
	steps   atomic.Int64    // how many have begun; any goroutine may read it

	socket syscall.RawConn // nil: conn is none, as with TLS
}

// newConnWriter returns the writer of a connection whose peer may take timeout for each step.
func newConnWriter(c net.Conn, timeout time.Duration) *connWriter {
	w := &connWriter{conn: c, timeout: timeout}
	if socket, ok := c.(syscall.Conn); ok {
		w.socket, _ = socket.SyscallConn() // it fails only if c is closed
	}
	return w
}

// beginStep gives the peer time for the next step.
func (w *connWriter) beginStep() {
	w.steps.Add(1)
	w.conn.SetWriteDeadline(time.Now().Add(w.timeout))

	// awaitRoom sees by the signal that the peer still takes its answer.
	select {
	case w.moves <- struct{}{}:
	default:
	}
}

// write sends b.
func (w *connWriter) write(b []byte) error {
	for step := range slices.Chunk(b, sendStep) {
		w.beginStep()
		if _, err := w.conn.Write(step); err != nil {
			return err
		}
	}
	return nil
}

// flush sends what was gathered.
func (w *connWriter) flush() error {
	if len(w.buf) == 0 {
		return nil
	}
	err := w.write(w.buf)
	w.resetBuffer()
	return err
}

// tryFlush sends as much of what was gathered as the socket takes at once, and reports whether that was all. TLS has no
// such write. An error leaves the bytes to flush, which gets it again.
func (w *connWriter) tryFlush() (isSent bool) {
	if w.socket != nil && len(w.buf) > 0 {
		_ = w.socket.Control(w.writeSome)
	}
	return len(w.buf) == 0
}

// writeSome relies on the sockets of package net never blocking.
func (w *connWriter) writeSome(socket uintptr) {
	n, err := syscall.Write(int(socket), w.buf)
	if err == nil {
		w.buf = slices.Delete(w.buf, 0, n)
	}
}

// resetBuffer empties the buffer, which is sent. An unusually large one goes to the garbage
// collector.
func (w *connWriter) resetBuffer() {
	w.buf = w.buf[:0]
	if cap(w.buf) > maxGathered {
		w.buf = nil
	}
}

// sendPiece sends record bytes behind what was gathered. A file that is shorter than its piece is
// an error: the answer's size is promised already, and the connection must close.
func (w *connWriter) sendPiece(p commitlog.Piece) error {
	if p.File != nil {
		if err := w.flush(); err != nil {
			return err
		}
		return w.sendFile(p)
	}

	if len(p.Mem) <= copyBelow {
		w.buf = append(w.buf, p.Mem...)
		return nil
	}

	// One writev sends what was gathered and the first step of the piece, which is not copied.
	first := min(len(p.Mem), sendStep)
	err := w.sendVector(func(vec net.Buffers) net.Buffers { return append(vec, p.Mem[:first]) })
	if err != nil {
		return err
	}
	return w.write(p.Mem[first:])
}

// sendVector sends what was gathered and the bytes that add appends, by one writev. They are at most sendStep.
func (w *connWriter) sendVector(add func(net.Buffers) net.Buffers) error {
	w.vec = add(append(w.vec[:0], w.buf))
	vec := w.vec // WriteTo consumes its receiver
	w.beginStep()
	_, err := vec.WriteTo(w.conn)

	// The vector is used again. It must not keep the records in memory until then.
	clear(w.vec)
	w.resetBuffer()
	return err
}

// sendFile sends a piece of a file.
func (w *connWriter) sendFile(p commitlog.Piece) error {
	for sent := 0; sent < p.Len; {
		n := min(p.Len-sent, sendStep)
		w.beginStep()
		if err := sendFile(w.conn, p.File, p.Pos+int64(sent), n); err != nil {
			return err
		}
		sent += n
	}
	return nil
}

package mirrorstate

import (
	"varve/commitlog"
)

// A Write changes a mirror's log, if this broker leads it in Epoch, its topic is in State, and it ends at End.
type Write struct {
	Epoch   int32
	State   State
	End     int64
	Batches []byte             // with their offsets, and Epoch
	Abort   []commitlog.TxnEnd // before those
}

// A Writer is embedded by a partition. It has no exported method, which would join that type's frozen API.
type Writer struct{ write func(Write) error }

// NewWriter returns a Writer that calls write.
func NewWriter(write func(Write) error) Writer { return Writer{write} }

func (w *Writer) mirrorWrite() func(Write) error { return w.write }

// To carries w out on a partition.
func (w Write) To(partition interface{ mirrorWrite() func(Write) error }) error {
	return partition.mirrorWrite()(w)
}

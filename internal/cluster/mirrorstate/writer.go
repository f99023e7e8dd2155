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

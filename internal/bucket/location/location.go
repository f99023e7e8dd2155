// Package location has what Postgres records of where a cluster's bucket is
// (docs/internals/design/0021-bucket-moves.md).
package location

import "errors"

// A Phase is a step of a move. Brokers in neighbouring phases can work together.
type Phase string

// The phases, in order.
const (
	Checking Phase = "checking" // brokers try the target
	Copying  Phase = "copying"  // they change both stores, and read the old one
	Switched Phase = "switched" // they change both stores, and read the target
	Settled  Phase = ""         // there is one store
)

// ErrChanged says that a Record was replaced since it was read.
var ErrChanged = errors.New("the location of the bucket has changed meanwhile: repeat the command")

// A Record says where the bucket is. An address is a URL without driver, credentials and options.
type Record struct {
	Version   int64    `json:"-"` // 0: nothing is recorded
	Copied    string   `json:"-"` // Checkpoint.After
	URL       string   `json:"url"`
	Addresses []string `json:"addresses"` // known to reach the objects at URL
	Former    []string `json:"former"`    // addresses that moves have left

	Phase  Phase  `json:"phase"`
	Target string `json:"target"` // the URL to which the bucket moves
	// Probe is a key that running brokers write, so that a new one can tell whether it sees their store.
	Probe string `json:"probe"`
}

// A Checkpoint says how far a move has copied.
type Checkpoint struct {
	After string `json:"after"` // all keys up to this one are copied and verified
	// Copying has the keys whose copies may be under way. Deleting one in the target has to wait for that.
	Copying []string `json:"copying"`
}

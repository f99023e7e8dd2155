package txn

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol"
	"varve/metadata"
)

func TestATooLongIDIsNotRouted(t *testing.T) {
	t.Parallel()
	var c Coordinator // without peers or shards, which it must not need
	err := c.Join(t.Context(), strings.Repeat("x", protocol.MaxString+1), metadata.Producer{}, nil, true)
	if !errors.Is(err, kerr.InvalidProducerIDMapping) {
		t.Errorf("%v, want INVALID_PRODUCER_ID_MAPPING", err)
	}
}

package membership_test

import (
	"testing"

	"go.uber.org/goleak"

	"varve/internal/test/testpg"
)

// TestMain: no goroutine of a Publisher or a Node outlives its Run.
func TestMain(m *testing.M) { goleak.VerifyTestMain(testpg.Main(m)) }

// Package testenv holds what a run tells its tests: how much to test, and with which seed.
//
// There are three levels. A test that declares none belongs to the lowest, `make test`, which
// passes -short. The others say so in their first line, with CI or All. VARVE_TEST_LEVEL=ci selects
// the middle level, with or without -short.
package testenv

import (
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"
)

// CI skips the test in `make test`. It is for tests that need more than Go and Postgres, start
// processes, or take long, and that guard records, upgrades, restores or permissions. It is also
// for all but one scenario of each feature.
func CI(t testing.TB) {
	t.Helper()
	if testing.Short() && !IsCI() {
		t.Skip("runs in .ci/run and make test-all")
	}
}

// All skips the test in `make test` and in CI, which sets VARVE_TEST_LEVEL=ci.
func All(t testing.TB) {
	t.Helper()
	if !IsAll() {
		t.Skip("runs in make test-all")
	}
}

// IsAll returns true if the run is to test everything. A test with a short and a long form takes
// the long one then.
func IsAll() bool { return !testing.Short() && !IsCI() }

// IsCI returns true if the run has the middle level.
func IsCI() bool { return os.Getenv("VARVE_TEST_LEVEL") == "ci" }

// NoRace skips the test under the race detector. It is for tests that take one step after the
// other, many times: they would take minutes, and show no race that other tests do not.
func NoRace(t testing.TB) {
	t.Helper()
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race",
		Value: "true"}) {
		t.Skip("runs without the race detector")
	}
}

// Size returns long if IsAll, and else short. It is for how many cases or rounds a test has.
func Size[T any](short, long T) T {
	if IsAll() {
		return long
	}
	return short
}

// Seed returns the seed of a test that makes random choices: VARVE_TEST_SEED, or else 1. It logs
// the seed, so that a failure says how to repeat it.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := uint64(1)
	if text := os.Getenv("VARVE_TEST_SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("VARVE_TEST_SEED=%s is not a whole number", text)
		}
	}
	t.Logf("VARVE_TEST_SEED=%d", seed)
	return seed
}

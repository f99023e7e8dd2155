package main

import (
	"os"
	"testing"

	"varve/internal/test/testpg"
)

// asProgram in the environment makes the test binary be varve itself, for tests of processes.
const asProgram = "VARVE_TEST_AS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		os.Exit(0)
	}

	// Without credentials, the SDK of S3 would ask the machine's cloud for some.
	_ = os.Setenv("AWS_EC2_METADATA_DISABLED", "true")

	// No test reads the profiles of whoever runs it. A test that writes some names its own file.
	_ = os.Setenv(profilesFileEnv, os.DevNull)
	_ = os.Unsetenv(profileEnv)
	os.Exit(testpg.Main(m).Run())
}

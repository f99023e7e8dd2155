package cli

import (
	"os"
	"testing"

	"varve/internal/cli/connect"
	"varve/internal/test/testpg"
)

// asProgram in the environment makes the test binary be varve itself, for tests of processes.
const asProgram = "VARVE_TEST_AS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		os.Exit(Main(""))
	}

	// Without credentials, the SDK of S3 would ask the machine's cloud for some.
	_ = os.Setenv("AWS_EC2_METADATA_DISABLED", "true")

	// No test reads the profiles of whoever runs it. A test that writes some names its own file.
	_ = os.Setenv(connect.ProfilesFileEnv, os.DevNull)
	_ = os.Unsetenv(connect.ProfileEnv)
	os.Exit(testpg.Main(m).Run())
}

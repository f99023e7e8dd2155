package testcli

import (
	"context"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"varve/internal/bucket/buckets"
	"varve/internal/bucket/objstore"
	"varve/internal/cli"
	"varve/internal/cli/connect"
	"varve/internal/config/environ"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/tiering"
)

// ProcessTime ends a test that hangs. Nothing that works takes so long.
const ProcessTime = time.Minute

// AsProgram in the environment makes the test binary be varve itself.
const AsProgram = "VARVE_TEST_AS_PROGRAM"

// BucketKey is where a command's context may have the bucket that it gets for any file:// URL.
type BucketKey struct{}

// Main is the TestMain of a package that uses this one. It does not return.
func Main(m *testing.M) {
	if os.Getenv(AsProgram) != "" {
		os.Exit(cli.Main(""))
	}

	foreign := regexp.MustCompile(`^(VARVE|KAFKA|AWS|MINIO)_`)
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); foreign.MatchString(name) && !strings.HasPrefix(name, "VARVE_TEST_") {
			_ = os.Unsetenv(name)
		}
	}
	_ = os.Setenv(connect.ProfilesFileEnv, os.DevNull)
	// Without credentials, the SDK of S3 would ask the machine's cloud for some.
	_ = os.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	_ = os.Setenv("AWS_ACCESS_KEY_ID", "key-of-the-mocks")
	_ = os.Setenv("AWS_SECRET_ACCESS_KEY", "secret-of-the-mocks")

	takeBucketFromContext(objstore.Drivers)
	takeBucketFromContext(buckets.ExistingDrivers)
	os.Exit(testpg.Main(m).Run())
}

// takeBucketFromContext has the driver of file:// return the bucket under BucketKey, if there is one.
func takeBucketFromContext(drivers map[string]func(context.Context, *url.URL) (tiering.Bucket, error)) {
	openFile := drivers["file"]
	drivers["file"] = func(ctx context.Context, u *url.URL) (tiering.Bucket, error) {
		if b, found := ctx.Value(BucketKey{}).(tiering.Bucket); found {
			return b, nil
		}
		return openFile(ctx, u)
	}
}

// testVars has, by the name of a test, the []string that it has set with Setenv.
var testVars sync.Map

// Setenv sets a variable for the commands that the test and its subtests start from now on.
func Setenv(t *testing.T, name, value string) {
	old, found := testVars.Load(t.Name())
	if !found {
		old = []string{}
		t.Cleanup(func() { testVars.Delete(t.Name()) })
	}
	testVars.Store(t.Name(), append(old.([]string), name+"="+value))
}

// Environment returns the variables of the test's commands.
func Environment(t *testing.T) environ.Vars {
	vars := os.Environ()
	path := strings.Split(t.Name(), "/")
	for i := range path {
		if own, found := testVars.Load(strings.Join(path[:i+1], "/")); found {
			vars = append(vars, own.([]string)...)
		}
	}
	return vars
}

// UseProcesses makes subprocesses of the programs that the test and its subtests start from now on.
func UseProcesses(t *testing.T) {
	t.Helper()
	testenv.CI(t)
	Setenv(t, AsProgram, "1")
}

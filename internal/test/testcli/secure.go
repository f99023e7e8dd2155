package testcli

import (
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/connect"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/secure"
)

// A SafeCluster is a broker whose clients log in over TLS, and that writes backups all the time.
type SafeCluster struct {
	*Program
	Config   string // the broker's configuration file
	Addr     string
	Settings string // client.properties of an administrator
}

// StartSafeCluster returns when the broker serves.
func StartSafeCluster(t *testing.T) *SafeCluster {
	t.Helper()
	users := secure.NewUsers(t)
	c := BuildCluster(t, testcluster.DefaultIntervals(), users.Option(), testcluster.Registry(),
		testcluster.Settings("listeners=SAFE://127.0.0.1:0", "listener.security.protocol.map=SAFE:SASL_SSL",
			"varve.http.security.protocol=PLAINTEXT", "varve.backup.interval.ms=50"))
	p := RunBroker(t, c.Broker(1))
	return &SafeCluster{p, c.ConfigFile(1), c.Address(1), users.File("admin", "client.properties")}
}

// Client returns a client that logs in as an administrator.
func (c *SafeCluster) Client(t *testing.T, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	login, err := connect.ClientOptions(c.Settings)
	if err != nil {
		t.Fatal(err)
	}
	return NewClient(t, c.Addr, append(options, login...)...)
}

// An Administrator runs varve with the current profile, and no flags for the connection.
type Administrator struct {
	*SafeCluster
	Dir string // has the cluster's certificates and passwords
}

// StartAdministrator starts a safe cluster, and makes a profile admin for it.
func StartAdministrator(t *testing.T) *Administrator {
	t.Helper()
	Setenv(t, connect.ProfilesFileEnv, filepath.Join(t.TempDir(), "varve", "profiles.yaml"))
	a := &Administrator{SafeCluster: StartSafeCluster(t)}
	a.Dir = filepath.Dir(filepath.Dir(a.Settings))
	MustSay(t, "created profile admin", "profile", "create", "admin", "-s", "brokers="+a.Addr, "-s",
		"tls.ca="+filepath.Join(a.Dir, "ca.pem"), "-s", "user=admin", "-s",
		"pass.file="+filepath.Join(a.Dir, "admin", "password"))
	return a
}

package cli_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"varve/internal/cli/connect"
	"varve/internal/config/environ"
	"varve/internal/protocol"
	"varve/internal/store/postgres"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// A namedCluster has a value for each of clusterSources. Its HTTP ports are behind proxies.
type namedCluster struct {
	*testcluster.Cluster
	id           string
	values       map[string]string
	httpRequests atomic.Int32 // other than anonymous ones for the id
	older        atomic.Bool  // the proxies drop the header with the id
}

func startTwoClusters(t *testing.T) (staging, production *namedCluster) {
	staging, production = &namedCluster{}, &namedCluster{}
	both, profiles := map[string]*namedCluster{"staging": staging, "production": production}, "profiles:\n"
	for name, c := range both {
		c.Cluster = testcluster.New(t, inprocess.Run(inprocess.NoDeleteGrace), testcluster.Brokers(1),
			testcluster.Registry(),
			testcluster.Settings("varve.api.erase.enable=true", "varve.console.local.enable=true",
				"varve.backup.interval.ms=1000"))
		id, _, err := postgres.ReadClusterID(t.Context(), c.DatabaseURL())
		check(t, err)
		c.id = protocol.ClusterID(id)
		brokers := c.Bootstrap()
		admin, registry := c.proxy(t, "http://"+c.Broker(1).HTTP), c.proxy(t, c.Broker(1).Registry)
		c.values = map[string]string{"--brokers": brokers, "--bootstrap": brokers, "VARVE_BROKERS": brokers,
			"-X": "brokers=" + brokers, "--command-config": writeText(t, "client", "bootstrap.servers="+brokers),
			"--profile": name, "VARVE_PROFILE": name, "--admin-url": admin, "VARVE_ADMIN_URL": admin,
			"--registry": registry, "VARVE_REGISTRY_URL": registry, "VARVE_BUCKET_URL": c.BucketURL()}
		c.setDatabase(t, c.DatabaseURL())
		profiles += fmt.Sprintf("  %s: {brokers: %q, admin.url: %q, registry.url: %q}\n", name, brokers, admin,
			registry)
		eventually(t, func() error { _, err := runWith(t, "tier verify", c.by("--config")); return err }) // the owner
	}
	setenv(t, connect.ProfilesFileEnv, writeText(t, "profiles.yaml", profiles))
	for name, c := range both {
		c.values["current"] = writeText(t, "profiles.yaml", profiles+"current: "+name)
	}
	return staging, production
}

func (c *namedCluster) proxy(t *testing.T, target string) string {
	to, err := url.Parse(target)
	check(t, err)
	web := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(to)
		asksID := strings.HasSuffix(r.In.URL.Path, "/openapi.yaml") || strings.HasPrefix(r.In.URL.Path, "/v1/metadata/")
		if !asksID || r.In.Header.Get("Authorization") != "" {
			c.httpRequests.Add(1)
		}
	}, ModifyResponse: func(r *http.Response) error {
		if c.older.Load() {
			r.Header.Del(protocol.ClusterIDHeader)
		}
		return nil
	}})
	t.Cleanup(web.Close)
	return web.URL
}

func (c *namedCluster) setDatabase(t *testing.T, url string) {
	c.values["--url"], c.values["VARVE_METADATA_URL"] = url, url
	c.values["--config"] = configWith(t, url, c.BucketURL()).value
}

// A clusterSource is a flag or a variable.
type clusterSource struct{ name, value string }

func (c *namedCluster) by(name string) clusterSource {
	return clusterSource{strings.Replace(name, "current", connect.ProfilesFileEnv, 1), c.values[name]}
}

func configWith(t *testing.T, database, bucket string) clusterSource {
	return clusterSource{"--config", writeText(t, "varve.properties",
		"varve.metadata.url="+database+"\nvarve.bucket.url="+bucket)}
}

// runWith runs a command, and returns all that it says, its error included.
func runWith(t *testing.T, line string, sources ...clusterSource) (string, error) {
	args, vars := words(line), testcli.Environment(t)
	for _, s := range sources {
		if s.name[0] == '-' {
			args = append(args, s.name, s.value)
		} else {
			vars = append(vars, s.name+"="+s.value)
		}
	}
	ctx, cancel := context.WithTimeout(environ.With(t.Context(), vars), processTime)
	defer cancel()
	var out testcli.Transcript
	err := testcli.ExecuteIn(ctx, strings.NewReader("1\n"), &out, &out, args)
	return fmt.Sprintln(out.Said(), err), err
}

func worksWith(t *testing.T, want, line string, sources ...clusterSource) {
	t.Helper()
	if out, err := runWith(t, line, sources...); err != nil || !strings.Contains(out, want) {
		t.Errorf("%s with %v: want %q in\n%s", line, sources, want, out)
	}
}

// refusesBoth wants an error that names the first two sources.
func refusesBoth(t *testing.T, line string, sources ...clusterSource) {
	t.Helper()
	out, err := runWith(t, line, sources...)
	for _, s := range sources[:2] {
		if err == nil || !strings.Contains(err.Error(), strings.Replace(s.name, "VARVE_PROFILE", "profile", 1)) {
			t.Errorf("%s with %v: want a refusal with %s: %s", line, sources, s.name, out)
		}
	}
}

func TestLeftoverVariableOfProduction(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	staging, production := startTwoClusters(t)
	for _, c := range []*namedCluster{staging, production} {
		for _, line := range []string{"topic create t", "topic produce t -k alice", "topic produce t -k bob",
			"registry schema create subject --schema " + writeText(t, "s.avsc", `"int"`)} {
			worksWith(t, "", line, c.by("--brokers"))
		}
	}
	brokers, database := staging.by("--brokers"), production.by("VARVE_METADATA_URL")
	const erase = "topic erase t --key alice"
	worksWith(t, "cluster: "+staging.id, erase, brokers, production.by("VARVE_ADMIN_URL"))
	worksWith(t, `"cluster_id": "`+staging.id, erase+" --format json", staging.by("VARVE_PROFILE"), database)
	refusesBoth(t, erase, staging.by("--config"), database)
	refusesBoth(t, erase, brokers, production.by("--admin-url"))
	refusesBoth(t, "security user delete alice", staging.by("VARVE_BROKERS"), database)
	worksWith(t, "", "topic fork t f", brokers)
	worksWith(t, "OK", "registry subject delete subject", brokers, production.by("VARVE_REGISTRY_URL"))

	worksWith(t, "alice", "topic consume t -o :end", production.by("--brokers"))
	worksWith(t, "subject", "registry subject list", production.by("--brokers"))
	if out, _ := runWith(t, "topic consume t -o :end", brokers); strings.Contains(out, "alice") {
		t.Errorf("staging has %s", out)
	}

	// What a confirmation shows.
	for _, flags := range []connect.Flags{{Brokers: brokers.value}, {Brokers: brokers.value, UsesAdmin: true},
		{URL: staging.DatabaseURL(), UsesAdmin: true}} {
		if name, err := flags.Describe(t.Context()); !strings.Contains(name, staging.id) {
			t.Errorf("%q, %v", name, err)
		}
	}
}

func TestConfigAgainstVariables(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	staging, production := startTwoClusters(t)
	config, bucket := staging.by("--config"), production.by("VARVE_BUCKET_URL")
	lost := "postgres:///varve?host=" + t.TempDir()
	for _, database := range []string{"", lost, staging.DatabaseURL() + "&application_name=other"} {
		file := configWith(t, database, staging.BucketURL())
		worksWith(t, "", "topic deleted", file, staging.by("VARVE_METADATA_URL"))
		refusesBoth(t, "topic deleted", file, production.by("VARVE_METADATA_URL"))
		refusesBoth(t, "restore --drill", file, production.by("VARVE_METADATA_URL"))
	}
	refusesBoth(t, "topic deleted", configWith(t, lost, ""), production.by("VARVE_METADATA_URL"))

	placeholders := clusterSource{"--config", writeText(t, "varve.properties",
		"varve.metadata.url="+lost+"\nlog.dirs="+staging.LogDir(1))}
	worksWith(t, "", "topic deleted", placeholders, staging.by("VARVE_METADATA_URL"))
	refusesBoth(t, "topic deleted", placeholders, production.by("VARVE_METADATA_URL"))

	bare, err := url.Parse(staging.DatabaseURL())
	check(t, err)
	password, _ := bare.User.Password()
	bare.User = url.User(bare.User.Username())
	worksWith(t, "", "topic deleted", configWith(t, bare.String(), ""), staging.by("VARVE_METADATA_URL"))
	worksWith(t, "", "topic deleted", configWith(t, bare.String(), ""),
		clusterSource{"VARVE_METADATA_PASSWORD_FILE", writeText(t, "password", password)})

	worksWith(t, "using that of --config", "tier verify", config, bucket)
	worksWith(t, "", "tier verify", configWith(t, staging.DatabaseURL(), "file://"+t.TempDir()),
		staging.by("VARVE_BUCKET_URL"))
	empty := clusterSource{"VARVE_METADATA_URL", testpg.URL(t)}
	refusesBoth(t, "restore --take-over", config, bucket, empty)
	refusesBoth(t, "restore --take-over", staging.by("VARVE_PROFILE"), bucket, empty)
	refusesBoth(t, "group seek g --at-time-of -1s", staging.by("--brokers"), bucket)
}

func TestSourcesWithoutClusterID(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	staging, production := startTwoClusters(t)
	brokers := staging.by("--brokers")

	thirdParty := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `["theirs"]`)
	}))
	defer thirdParty.Close()
	variable := clusterSource{"VARVE_REGISTRY_URL", thirdParty.URL}
	worksWith(t, "theirs", "registry subject list", brokers, clusterSource{"--registry", thirdParty.URL})
	worksWith(t, "theirs", "registry subject list", staging.by("VARVE_BROKERS"), variable)
	refusesBoth(t, "registry subject delete theirs", brokers, variable)

	staging.older.Store(true)
	production.older.Store(true)
	worksWith(t, "", "topic create t", brokers)
	worksWith(t, "", "tier explain t", brokers, staging.by("--admin-url"))
	worksWith(t, "", "tier explain t", brokers, production.by("VARVE_ADMIN_URL"))
	worksWith(t, "", "registry subject list", brokers, staging.by("--registry"))
	refusesBoth(t, "registry subject list", brokers, production.by("--registry"))
	eventually(t, func() error { // the id comes with the first backup
		if out, _ := runWith(t, "topic deleted", brokers, production.by("--admin-url")); !strings.Contains(out,
			production.id) {
			return errors.New(out)
		}
		return nil
	})

	// Only Postgres is up.
	staging.StopAll(t)
	for _, source := range []string{"VARVE_PROFILE", "VARVE_BROKERS", "VARVE_ADMIN_URL"} {
		worksWith(t, "", "topic deleted", staging.by(source), staging.by("VARVE_METADATA_URL"))
		refusesBoth(t, "topic deleted", staging.by(source), production.by("VARVE_METADATA_URL"))
	}
	production.older.Store(false)
	before := production.httpRequests.Load()
	refusesBoth(t, "topic deleted -X user=alice -X pass=secret", brokers, production.by("VARVE_ADMIN_URL"))
	if production.httpRequests.Load() != before {
		t.Error("production has got the login")
	}
	worksWith(t, "cannot verify", "topic deleted", brokers, production.by("--admin-url")) // a flag is no leftover
}

func TestAdvertisedURLOfAnotherCluster(t *testing.T) {
	t.Parallel()
	other := testcluster.New(t, inprocess.Run(), testcluster.Brokers(1), testcluster.Registry())
	c := testcluster.New(t, inprocess.Run(), testcluster.Brokers(1), testcluster.Registry(),
		testcluster.Set("varve.registry.advertised.url", other.Broker(1).Registry))
	mustRefuse(t, "which from here is cluster", words("registry subject delete s --brokers", c.Bootstrap())...)
}

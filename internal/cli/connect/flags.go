package connect

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/base/urls"
	"varve/internal/client/kafkaclient"
	"varve/internal/config"
	"varve/internal/registry/client"
	"varve/internal/store/postgres"
)

// Flags say which cluster a command is about. A command adds those that it has.
type Flags struct {
	Brokers     string
	Bootstrap   string // as Brokers, but on its own it takes no login from the environment
	X           []string
	Settings    string // path of client.properties
	Profile     string
	AdminURL    string
	RegistryURL string
	Config      string // path of a broker's configuration
	URL         string // of Postgres

	Bucket       string // URL; see WithBucket
	BucketSource string // URL, if Bucket is that of a clone
	SkipsOpen    bool   // open transactions in Bucket count as aborted

	IgnoresCurrent   bool // only a profile that is named counts
	UsesAdmin        bool // the command runs admin operations, so VARVE_ADMIN_URL turns off the current profile
	OnlyReadsSchemas bool // any source may name a third-party registry

	cmd    *cobra.Command // prints warnings; nil: the flags belong to no command
	inputs *inputs        // nil before Resolve

	reading *bucketReading // nil: the command asks a cluster
}

// AddFlags adds the flags of a Kafka client to a command.
func (f *Flags) AddFlags(cmd *cobra.Command) {
	f.cmd = cmd
	cmd.Flags().StringVar(&f.Brokers, "brokers", "", "addresses of brokers, HOST:PORT[,HOST:PORT...] (default "+
		kafkaclient.DefaultBrokers+") [env: VARVE_BROKERS]")
	cmd.Flags().StringArrayVarP(&f.X, "X", "X", nil,
		"a setting of the connection, as in -X tls.ca=ca.pem -X user=alice -X pass.file=FILE; see docs/cli.md "+
			"[env: VARVE_TLS_CA, VARVE_USER, VARVE_PASS, ...]")
	cmd.Flags().StringVar(&f.Profile, "profile", "", "take the connection from this profile [env: "+ProfileEnv+"]")
	cmd.Flags().StringVar(&f.Settings, "command-config", "",
		"client.properties or kcat.conf with how to log in to the brokers")
}

// AddConfigFlag adds --config to a command.
func (f *Flags) AddConfigFlag(cmd *cobra.Command) {
	f.cmd = cmd
	cmd.Flags().StringVar(&f.Config, "config", "", "configuration file of a broker, .yaml or .properties")
}

// AddURLFlag adds --url to a command.
func (f *Flags) AddURLFlag(cmd *cobra.Command) {
	f.cmd = cmd
	cmd.Flags().StringVar(&f.URL, "url", "", "Postgres URL of the metadata [env: VARVE_METADATA_URL]")
}

// AddDirectFlags adds the flags that Cluster.Direct needs.
func (f *Flags) AddDirectFlags(cmd *cobra.Command) {
	f.AddConfigFlag(cmd)
	f.AddURLFlag(cmd)
}

// AddAdminURLFlag adds --admin-url to a command.
func (f *Flags) AddAdminURLFlag(cmd *cobra.Command) {
	f.UsesAdmin = true
	cmd.Flags().StringVar(&f.AdminURL, "admin-url", "", "HTTP port of a broker, as https://broker-1:9644 (default: "+
		"the one that the brokers name) [env: VARVE_ADMIN_URL]")
}

// AddAdminFlags adds the flags that Cluster.Admin needs.
func (f *Flags) AddAdminFlags(cmd *cobra.Command) {
	f.AddFlags(cmd)
	f.AddDirectFlags(cmd)
	f.AddAdminURLFlag(cmd)
}

// AddKafkaOrDirectFlags adds the flags that KafkaOrDirect needs.
func (f *Flags) AddKafkaOrDirectFlags(cmd *cobra.Command) {
	f.AddFlags(cmd)
	f.AddDirectFlags(cmd)
	cmd.Flags().StringVar(&f.Bootstrap, "bootstrap", "",
		"ask the brokers at HOST:PORT[,HOST:PORT...] instead of Postgres")
}

// AddRegistryFlag adds --registry to a command.
func (f *Flags) AddRegistryFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.RegistryURL, "registry", "",
		"URL of the schema registry (default: the one that the brokers name) [env: VARVE_REGISTRY_URL]")
}

// HasFlags reports whether a flag is about a connection to brokers.
func (f *Flags) HasFlags() bool { return f.hasOwnFlags() || f.Bootstrap+f.Settings != "" }

// hasOwnFlags is HasFlags without those of Kafka's tools.
func (f *Flags) hasOwnFlags() bool { return f.Brokers+f.Profile+f.AdminURL != "" || len(f.X) > 0 }

func (f *Flags) namesPostgres() bool { return f.Config+f.URL != "" }

// Open is Resolve and Cluster.Kafka.
func (f *Flags) Open(ctx context.Context, options ...kgo.Opt) (*kgo.Client, error) {
	if f.reading != nil {
		return f.reading.kafka(options...)
	}
	c, err := f.Resolve(ctx)
	if err != nil {
		return nil, err
	}
	return c.Kafka(ctx, options...)
}

// Admin is Resolve and Cluster.Admin.
func (f *Flags) Admin(ctx context.Context, do func(Admin) error) error {
	c, err := f.Resolve(ctx)
	if err != nil {
		return err
	}
	return c.Admin(ctx, do)
}

// Registry is Resolve and Cluster.Registry. kafka is a client from Open, or nil.
func (f *Flags) Registry(ctx context.Context, kafka *kgo.Client) (*client.Client, error) {
	if f.reading != nil {
		return f.reading.schemas()
	}
	c, err := f.Resolve(ctx)
	if err != nil {
		return nil, err
	}
	c.kafka = kafka
	return c.Registry(ctx)
}

// Direct is Resolve and Cluster.Direct.
func (f *Flags) Direct(ctx context.Context, do func(*config.Broker, *postgres.Store) error) error {
	c, err := f.Resolve(ctx)
	if err != nil {
		return err
	}
	return c.Direct(ctx, do)
}

// Read returns the client's settings, for their login and certificates. Their addresses are not verified.
func (f *Flags) Read(ctx context.Context) (*kafkaclient.Config, error) {
	c, err := f.Resolve(ctx)
	if err != nil {
		return nil, err
	}
	return c.clientConfig()
}

// FlagsAgain returns the flags of the connection for a command line, each after a space. Secrets
// are left out.
func (f *Flags) FlagsAgain() string {
	var line strings.Builder
	for _, flag := range [][2]string{{"--brokers", cmp.Or(f.Brokers, f.Bootstrap)},
		{"--command-config", f.Settings}, {"--profile", f.Profile}, {"--bucket", urls.Redact(f.Bucket)},
		{"--bucket-source", urls.Redact(f.BucketSource)}} {
		if flag[1] != "" {
			fmt.Fprintf(&line, " %s %s", flag[0], textfmt.ShellWord(flag[1]))
		}
	}
	for _, x := range f.X {
		switch key, value, _ := strings.Cut(x, "="); {
		case key == "pass":
			x = "pass=PASSWORD"
		case kafkaclient.IsSecret(key):
			x = key + "=SECRET"
		default:
			x = key + "=" + urls.Redact(value)
		}
		fmt.Fprintf(&line, " -X %s", textfmt.ShellWord(x))
	}
	return line.String()
}

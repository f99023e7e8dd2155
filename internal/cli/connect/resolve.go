package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"varve/internal/client/kafkaclient"
	"varve/internal/config/configfile"
	"varve/internal/config/environ"
)

// A rank is the precedence of a source. The lowest value wins.
type rank int

const (
	byFlag rank = iota
	byNamedProfile
	byEnvironment
	byCurrentProfile
	byDefault
)

// A kind is what an address leads to. Within a rank, the lowest value chooses the cluster.
type kind int

const (
	brokersKind kind = iota
	adminKind
	postgresKind
	registryKind
	bucketKind
)

// kinds has the setting and the flag of each kind.
var kinds = [...]struct{ key, flag string }{
	brokersKind:  {"brokers", "--brokers"},
	adminKind:    {"admin.url", "--admin-url"},
	postgresKind: {metadataSetting, "--url"},
	registryKind: {"registry.url", "--registry"},
	bucketKind:   {bucketSetting, "--bucket"},
}

// An address is one way to a cluster.
type address struct {
	kind   kind
	rank   rank
	source string // for messages: a flag, a variable or a profile
	value  string // may have a password

	// The results of Cluster.probe.
	probed  bool
	id      string   // empty: none was reported
	err     error    // why it has not responded
	brokers []string // HOST:PORT, as the brokers advertise them
	running bool     // Postgres has a broker's session
}

// inputs are read once for a command: a file may be a pipe, and the current profile may change during a prompt.
type inputs struct {
	given  []address // in order of precedence, at most one of a kind
	client func() (*kafkaclient.Config, error)
	file   func() (map[string]string, error) // the settings of --config

	hasProfile bool // also one without addresses, or that cannot be read

	target atomic.Pointer[address] // the first that the command has used
	warned sync.Map
}

// Resolve returns the cluster that flags, profiles and the environment choose. It opens no connection. After the first
// call, the flags must not change, and it is safe for concurrent use.
func (f *Flags) Resolve(ctx context.Context) (_ *Cluster, err error) {
	if f.inputs == nil {
		if f.inputs, err = f.readInputs(ctx); err != nil {
			return nil, err
		}
	}
	c := &Cluster{flags: f, inputs: f.inputs}
	for _, a := range f.inputs.given {
		c.addresses = append(c.addresses, &a)
	}
	return c, nil
}

func (f *Flags) readInputs(ctx context.Context) (*inputs, error) {
	source, err := f.clientSource(ctx)
	if err != nil {
		return nil, err
	}
	// What is wrong with the client's settings matters only to a command that needs them.
	profileErr := f.findProfile(ctx, source)
	if profileErr != nil && source.OnlyProfile {
		return nil, profileErr
	}
	in := &inputs{client: sync.OnceValues(func() (*kafkaclient.Config, error) {
		cfg, err := source.Read()
		return cfg, cmp.Or(profileErr, err)
	}), file: sync.OnceValues(func() (map[string]string, error) {
		if f.Config == "" {
			return nil, nil
		}
		return configfile.SettingsInFile(f.Config)
	})}
	in.hasProfile = source.ProfileName != "" || profileErr != nil

	all := []address{f.clientAddress(source, brokersKind, cmp.Or(f.Brokers, f.Bootstrap)),
		f.clientAddress(source, adminKind, f.AdminURL), f.postgresAddress(ctx),
		f.clientAddress(source, registryKind, f.RegistryURL)}
	if all[brokersKind].source == "" {
		all[brokersKind] = address{rank: byDefault, source: "the default --brokers", value: kafkaclient.DefaultBrokers}
		if source.OnlyProfile && all[adminKind].source+all[registryKind].source == "" {
			all[brokersKind].rank, all[brokersKind].source = byNamedProfile, profileLabel(source)
		}
	}
	in.given = slices.DeleteFunc(all, func(a address) bool { return a.source == "" })
	slices.SortStableFunc(in.given, func(a, b address) int { return cmp.Compare(a.rank, b.rank) })
	return in, nil
}

// clientSource returns the client's settings, without a profile.
func (f *Flags) clientSource(ctx context.Context) (_ *kafkaclient.Source, err error) {
	source := &kafkaclient.Source{Brokers: cmp.Or(f.Brokers, f.Bootstrap), X: slices.Clip(f.X),
		Env: environ.From(ctx).Lookup}
	if f.RegistryURL != "" {
		source.X = append(source.X, "registry.url="+f.RegistryURL)
	}
	if f.Bootstrap != "" && !f.hasOwnFlags() { // as Kafka's tools, which know only --command-config
		source.Env = environ.Vars{}.Lookup
	}
	if f.Settings == "" {
		return source, nil
	}
	if f.Profile != "" {
		return nil, errors.New("--command-config and --profile both say how to log in: give one of them")
	}
	if source.File, err = kafkaclient.ReadProperties(f.Settings); err != nil {
		return nil, fmt.Errorf("--command-config %s: %w", f.Settings, err)
	}
	return source, nil
}

// findProfile puts the profile that counts into source, if one does. Its password must not go to an address that
// somebody has named without it in mind.
func (f *Flags) findProfile(ctx context.Context, source *kafkaclient.Source) error {
	env := environ.From(ctx)
	isAddress := func(x string) bool { return strings.HasPrefix(x, "brokers=") || strings.HasPrefix(x, "admin.url=") }
	if f.Profile == "" && (source.Brokers+f.Settings != "" || slices.ContainsFunc(f.X, isAddress) ||
		f.UsesAdmin && f.AdminURL != "" || f.namesPostgres() && len(f.X) == 0) {
		return nil
	}
	name := cmp.Or(f.Profile, env.Get(ProfileEnv))
	if name == "" && (f.IgnoresCurrent || env.Get(kafkaclient.EnvName("brokers")) != "" ||
		f.UsesAdmin && env.Get(kafkaclient.EnvName("admin.url")) != "") {
		return nil
	}

	source.OnlyProfile = name != ""
	all, err := ReadProfiles(ctx)
	if err != nil {
		return err
	}
	if source.ProfileName = cmp.Or(name, all.Current); source.ProfileName != "" {
		source.Profile, err = all.Find(source.ProfileName)
	}
	return err
}

func profileLabel(s *kafkaclient.Source) string {
	if s.OnlyProfile {
		return fmt.Sprintf("profile %q", s.ProfileName)
	}
	return fmt.Sprintf("the current profile %q", s.ProfileName)
}

// clientAddress returns the address of a kind that s.Read takes, or the zero value. flag is the value of its flag.
func (f *Flags) clientAddress(s *kafkaclient.Source, k kind, flag string) address {
	key := kinds[k].key
	x, inX := environ.Vars(f.X).Lookup(key)
	variable, inEnv := s.Env(kafkaclient.EnvName(key))
	servers := strings.TrimSpace(cmp.Or(s.File["bootstrap.servers"], s.File["metadata.broker.list"]))

	a := address{kind: k, rank: byFlag, source: profileLabel(s), value: s.Profile[key]}
	switch {
	case k == brokersKind && f.Brokers == "" && flag != "":
		a.source, a.value = "--bootstrap", flag
	case flag != "":
		a.source, a.value = kinds[k].flag, flag
	case k == brokersKind && x == "" && servers != "":
		a.source, a.value = "--command-config", servers
	case inX:
		a.source, a.value = "-X "+key, x
	case k == brokersKind && f.Profile != "": // a flag, too: --admin-url does not take its login to another cluster
	case s.OnlyProfile:
		a.rank = byNamedProfile
	case inEnv:
		a.rank, a.source, a.value = byEnvironment, kafkaclient.EnvName(key), variable
	default:
		a.rank = byCurrentProfile
	}
	if a.value == "" {
		return address{}
	}
	return a
}

// postgresAddress returns the address of Postgres, or the zero value. An empty value stands for that of the settings.
func (f *Flags) postgresAddress(ctx context.Context) address {
	switch variable := configfile.EnvName(metadataSetting); {
	case f.URL != "":
		return address{kind: postgresKind, source: "--url"}
	case f.Config != "":
		return address{kind: postgresKind, source: "--config"}
	case environ.From(ctx).Get(variable) != "":
		return address{kind: postgresKind, rank: byEnvironment, source: variable}
	}
	return address{}
}

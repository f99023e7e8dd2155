// Package config has varve config, which checks, prints and compares a broker's settings.
package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"varve/internal/admin/health"
	"varve/internal/base/textfmt"
	"varve/internal/base/urls"
	"varve/internal/broker"
	"varve/internal/cli/output"
	"varve/internal/config"
	"varve/internal/config/configfile"
	"varve/metadata"
)

// Command returns varve config.
func Command() *cobra.Command {
	cmd := &cobra.Command{Use: "config", Short: "Show, check and compare the settings of brokers"}
	cmd.AddCommand(configPrintCommand(), configCheckCommand(), configDiffCommand())
	return cmd
}

// byDefault is the source of a setting that nobody has set.
const byDefault = "default"

// A ShownSetting is what varve config print says of a setting.
type ShownSetting struct {
	Name    string `json:"name"`
	Value   string `json:"value"`
	Source  string `json:"source"`
	Default string `json:"default"`
}

const configPrintLong = `Print the settings that a broker would start with, and where each of them comes from.
Those that have their default are left out, unless you ask for --all. Passwords, keys and URLs that may contain some are
not shown.

With --dynamic it also asks Postgres for what varve cluster config has set for this broker or for all of them.`

func configPrintCommand() *cobra.Command {
	var out output.Format
	var path string
	var all, dynamic bool
	cmd := &cobra.Command{
		Use:   "print",
		Short: "Print the settings of a broker, and where each comes from",
		Long:  configPrintLong,
		Example: `  varve config print --config /etc/varve/varve.yaml
  varve config print --config /etc/varve/varve.yaml --dynamic --all --format json`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := out.Check(); err != nil {
				return err
			}
			s, err := configfile.Find(cmd.Context(), path)
			if err != nil {
				return err
			}
			noteKafkaVariables(cmd)
			cfg, err := config.NewBroker(s.Set)
			if err != nil {
				return fmt.Errorf("%w; varve config check FILE lists every mistake", err)
			}

			var im *metadata.Image
			if dynamic {
				if im, err = health.ReadImage(cmd.Context(), cfg); err != nil {
					return fmt.Errorf("--dynamic: %w", err)
				}
				if _, err := broker.WithStoredNodeID(cfg); err != nil {
					return err
				}
			}
			return printSettings(cmd, out, SettingsInForce(cfg, s, im, all))
		},
	}
	cmd.Flags().StringVar(&path, "config", "", "configuration file of a broker, .yaml or .properties")
	cmd.Flags().BoolVar(&all, "all", false, "also print settings that have their default")
	cmd.Flags().BoolVar(&dynamic, "dynamic", false, "also ask Postgres for settings that were changed at run time")
	out.AddFlag(cmd)
	return cmd
}

// SettingsInForce returns the settings in force by name. im has the dynamic ones, and may be nil.
// Without all, it leaves out those that have their default.
func SettingsInForce(cfg *config.Broker, s *configfile.Settings, im *metadata.Image, all bool) []ShownSetting {
	source := maps.Clone(s.Source) // the caller's stays as it is
	next := cfg
	if im != nil {
		shared := im.BrokerConfigs[metadata.NoBroker]
		var own map[string]string
		self, _ := broker.WithStoredNodeID(cfg) // the command has reported an error
		if self.NodeID != config.NoNodeID {
			own = im.BrokerConfigs[metadata.BrokerID(self.NodeID)]
		}
		next = cfg.WithDynamic(shared, own)
		nameDynamic(source, next, shared, "kafka-configs, for all brokers")
		nameDynamic(source, next, own, fmt.Sprintf("kafka-configs, for broker %d", self.NodeID))
	}

	shown := []ShownSetting{} // JSON has a list, even if it is empty
	for _, d := range definitions(next.Given()) {
		value, set := next.Value(d.Name)
		ofListener := strings.HasPrefix(d.Name, "listener.name.") // its default is the value for all listeners
		if !all && (!set || value == d.Default && !ofListener) {
			continue
		}

		one := ShownSetting{Name: d.Name, Value: urls.Redact(value), Source: byDefault, Default: d.Default}
		if set {
			one.Source = source[d.Name]
		}
		if d.Type == config.Password {
			one.Value = hide(value)
		}
		shown = append(shown, one)
	}
	return shown
}

// nameDynamic enters name as the source of those settings of a layer that are in force. A broker
// ignores dynamic settings that it cannot use.
func nameDynamic(source map[string]string, inForce *config.Broker, layer map[string]string, name string) {
	for setting, value := range layer {
		d, known := config.BrokerDef(setting)
		if now, _ := inForce.Value(setting); known && d.Dynamic && now == value {
			source[d.Name] = name
		}
	}
}

// definitions returns all broker settings by name. Those of single listeners are among them if
// names has them.
func definitions(names []string) []config.Def {
	defs := map[string]config.Def{}
	for _, d := range slices.Concat(config.BrokerDefs(), config.UntoldBrokerDefs()) {
		defs[d.Name] = d
	}
	for _, name := range names {
		if d, known := config.BrokerDef(name); known {
			defs[d.Name] = d
		}
	}
	return slices.SortedFunc(maps.Values(defs), func(a, b config.Def) int { return strings.Compare(a.Name, b.Name) })
}

func printSettings(cmd *cobra.Command, out output.Format, shown []ShownSetting) error {
	t := &textfmt.Table{Header: []string{"NAME", "VALUE", "SOURCE", "DEFAULT"}, Wide: []string{"DEFAULT"}}
	for _, s := range shown {
		t.Add(s.Name, s.Value, s.Source, s.Default)
	}
	return out.Print(cmd.OutOrStdout(), shown, t)
}

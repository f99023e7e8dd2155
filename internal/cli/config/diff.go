package config

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"varve/internal/base/textfmt"
	"varve/internal/base/urls"
	"varve/internal/cli/output"
	"varve/internal/config"
	"varve/internal/config/configfile"
)

// A SettingDifference is a setting that two configurations do not agree on.
type SettingDifference struct {
	Name   string `json:"name"`
	First  string `json:"first"`
	Second string `json:"second"`
}

func configDiffCommand() *cobra.Command {
	var out output.Format
	cmd := &cobra.Command{
		Use:   "diff FILE FILE",
		Short: "Show the settings whose values differ between two configuration files",
		Long: `Show the settings that have another effect in one file than in the other.

A setting that a file does not have counts with its default, and log.retention.hours=1 is the same as
log.retention.ms=3600000. Of secrets it says only that they differ. The environment does not count.`,
		Example: `  varve config diff broker-1.yaml broker-2.yaml`,
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := out.Check(); err != nil {
				return err
			}
			first, err := settingsOfFile(args[0])
			if err != nil {
				return err
			}
			second, err := settingsOfFile(args[1])
			if err != nil {
				return err
			}

			differences := compareSettings(first, second)
			t := &textfmt.Table{Header: []string{"NAME", args[0], args[1]}}
			for _, d := range differences {
				t.Add(d.Name, d.First, d.Second)
			}
			return out.Print(cmd.OutOrStdout(), differences, t)
		},
	}
	out.AddFlag(cmd)
	return cmd
}

// settingsOfFile returns the configuration that a file alone gives.
func settingsOfFile(path string) (*config.Broker, error) {
	set, err := configfile.SettingsInFile(path)
	if err != nil {
		return nil, err
	}
	cfg, err := config.NewBroker(set)
	if err != nil {
		return nil, fmt.Errorf("%s: %w; varve config check lists every mistake", path, err)
	}
	return cfg, nil
}

// compareSettings returns the settings by name whose effective values differ.
func compareSettings(first, second *config.Broker) []SettingDifference {
	defs := definitions(slices.Concat(first.Given(), second.Given()))

	// log.retention.hours has an effect only by log.retention.ms, which is compared.
	isCoarser := map[string]bool{}
	for _, d := range defs {
		for _, u := range config.Units(d.Name) {
			isCoarser[u.Name] = true
		}
	}

	differences := []SettingDifference{} // JSON has a list, even if it is empty
	for _, d := range defs {
		one := first.Effective(d.Name)
		other := second.Effective(d.Name)
		if one == other || isCoarser[d.Name] {
			continue
		}
		if d.Type == config.Password {
			one = hide(one)
			other = hide(other)
		}
		differences = append(differences, SettingDifference{d.Name, urls.Redact(one), urls.Redact(other)})
	}
	return differences
}

// hide returns what is shown of a secret. That there is none is not secret.
func hide(secret string) string {
	if secret == "" {
		return ""
	}
	return configfile.HiddenValue
}

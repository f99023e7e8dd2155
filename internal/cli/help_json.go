package cli

import (
	"errors"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"varve/internal/base/textfmt"
	"varve/internal/cli/output"
)

// A describedCommand is what --help-json says of a command.
type describedCommand struct {
	Name        string             `json:"name"`
	Usage       string             `json:"usage"`
	Aliases     []string           `json:"aliases,omitempty"`
	Summary     string             `json:"summary"`
	Description string             `json:"description,omitempty"`
	Examples    string             `json:"examples,omitempty"`
	Flags       []describedFlag    `json:"flags"`
	Commands    []describedCommand `json:"commands"`
}

type describedFlag struct {
	Name        string `json:"name"`
	Shorthand   string `json:"shorthand,omitempty"`
	Type        string `json:"type"`
	Default     string `json:"default"`
	Required    bool   `json:"required"`
	Description string `json:"description"`
}

// addHelpJSON gives all commands the flag --help-json.
func addHelpJSON(top *cobra.Command) {
	// The flag sets --help, too. Then cobra asks for neither arguments nor required flags, and runs
	// nothing.
	isWanted := false
	top.PersistentFlags().BoolFunc("help-json", "describe the command and all in it as JSON", func(text string) error {
		var err error
		isWanted, err = strconv.ParseBool(text)
		eachCommand(top, func(cmd *cobra.Command) {
			if isWanted && cmd.Flags().Lookup("help") != nil { // only the command that runs has it yet
				err = errors.Join(err, cmd.Flags().Set("help", "true"))
			}
		})
		return err
	})

	forPeople := top.HelpFunc()
	top.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if !isWanted {
			forPeople(cmd, args)
			return
		}
		if err := (&output.Format{Name: output.FormatJSON}).Print(cmd.OutOrStdout(), describeCommand(cmd)); err != nil {
			cmd.PrintErrln("varve:", textfmt.OneLine(err))
		}
	})
}

// eachCommand calls do for a command and for all in it.
func eachCommand(cmd *cobra.Command, do func(*cobra.Command)) {
	do(cmd)
	for _, inner := range cmd.Commands() {
		eachCommand(inner, do)
	}
}

func describeCommand(cmd *cobra.Command) describedCommand {
	d := describedCommand{Name: cmd.Name(), Usage: cmd.UseLine(), Aliases: cmd.Aliases, Summary: cmd.Short,
		Description: cmd.Long, Examples: cmd.Example, Flags: []describedFlag{}, Commands: []describedCommand{}}
	cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && f.Name != "help" {
			d.Flags = append(d.Flags, describedFlag{Name: f.Name, Shorthand: f.Shorthand, Type: f.Value.Type(),
				Default: f.DefValue, Required: f.Annotations[cobra.BashCompOneRequiredFlag] != nil,
				Description: f.Usage})
		}
	})
	for _, inner := range cmd.Commands() {
		if inner.IsAvailableCommand() {
			d.Commands = append(d.Commands, describeCommand(inner))
		}
	}
	return d
}

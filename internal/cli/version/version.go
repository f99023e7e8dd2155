// Package version has varve version.
package version

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"varve/internal/base/buildinfo"
	"varve/internal/cli/output"
)

// A ShownBuild is what varve version says.
type ShownBuild struct {
	Version string `json:"version"`
	Go      string `json:"go"`
	OS      string `json:"os"`
	Arch    string `json:"arch"`
}

// Describe returns the build of this program.
func Describe() ShownBuild {
	return ShownBuild{Current(), runtime.Version(), runtime.GOOS, runtime.GOARCH}
}

func (b ShownBuild) String() string {
	return fmt.Sprintf("varve %s %s %s/%s", b.Version, b.Go, b.OS, b.Arch)
}

// Command returns varve version.
func Command() *cobra.Command {
	var out output.Format
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := out.Check(); err != nil {
				return err
			}
			b := Describe()
			return out.PrintOrSay(cmd.OutOrStdout(), b, b.String()+"\n")
		},
	}
	out.AddFlag(cmd)
	return cmd
}

// Current returns the version of this program.
func Current() string { return buildinfo.Version() }

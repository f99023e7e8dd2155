// Command varve is the broker and its tools. The commands are in internal/cli.
package main

import (
	"os"

	"varve/internal/cli"
)

// version is set by the build: -ldflags "-X main.version=…".
var version string

func main() { os.Exit(cli.Main(version)) }

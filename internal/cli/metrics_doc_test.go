package cli

import (
	"flag"
)

var update = flag.Bool("update", false, "write generated files anew")

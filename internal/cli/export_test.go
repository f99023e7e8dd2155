package cli

type (
	DescribedCommand = describedCommand
	DescribedFlag    = describedFlag
)

var (
	AddWatch        = addWatch
	EachCommand     = eachCommand
	EndSignals      = endSignals
	WatchedCommands = watchedCommands
)

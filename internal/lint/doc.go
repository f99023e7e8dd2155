// Package lint holds the budgets and habits of this repository that no ready-made linter checks.
// They reward code that is read once:
//
//   - Size: a function has 80 lines of code, a file 600, an interface 5 methods. Blank lines and
//     comments are free.
//   - Layout: code has 120 columns, comments 100. A function has a blank line for each 25 lines of
//     code.
//   - Plain statements: no assignment in the head of an if, one value in each assignment but swaps.
//   - Documentation: packages and exported names have comments, which refer to nothing that a
//     reader cannot open.
//   - Logs: a message is a short event; attributes come from one vocabulary (vocabulary.go).
//   - Operations: the runbooks have each message of level Error; alert rules and dashboards ask for
//     metrics that exist.
//   - Tests wait for events and do not sleep; tracked text names no machine and no registry; code
//     is formatted.
//
// An exception is a comment `//lint:allow <rule> <reason>`: in the doc comment of a declaration, or
// on or right above the line in question; for the rules of files anywhere in the file. One without
// a reason, or that excuses nothing, is itself a finding. Generated files are exempt.
//
// Declarations that are older than a rule stand in offenders.txt, and are excused until somebody
// changes them.
package lint

package aged_test

// An audit is a job whose purpose is to read all history.
type audit struct {
	budget cost // of one run, per 1,000 segments and table files
	why    string
}

// audits are the only jobs that may grow with history.
var audits = map[string]audit{
	"drill":         {cost{rows: 4000, requests: 30, listed: 2000}, "restores the whole backup; off by default"},
	"table-check":   {cost{rows: 700, requests: 2, listed: 200}, "finds lost objects, every 12 hours"},
	"table-orphans": {cost{rows: 350, requests: 2, listed: 200}, "finds objects without a row, every 6 hours"},
}

// longReads are the commands and pages that read many rows, with budgets like those of audits.
var longReads = map[string]audit{
	"/console/topics/fork/tier":              {cost{rows: 400, requests: 1}, "draws up to 1,024 older segments singly"},
	"/console/topics/orders?from=TIME":       {cost{rows: 100, requests: 2}, "lists pages of 256 segments"},
	"group seek readers --to TIME --dry-run": {cost{rows: 150, requests: 2}, "lists pages of 256 segments"},
}

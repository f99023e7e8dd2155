// Package testcli runs varve's commands for tests. All of it is safe under t.Parallel.
//
// Commands run in the test's process:
//   - RunVarve, VarveSays, MustSay and MustRefuse run one to its end.
//   - Execute does so with the caller's context, standard input and outputs.
//   - RunAdvice runs the one that a message advises, as printed.
//   - StartProgram runs one in the background, and keeps its output.
//
// Their environment has no profiles and no VARVE_* of whoever runs the tests. Setenv adds to it,
// for one test and its subtests. Libraries read AWS_*, MINIO_* and PG* from the real process: a
// test that sets those needs UseProcesses, or t.Setenv and no t.Parallel. The process has a made-up
// AWS key, which is good for the mocks of buckettest.
//
// Brokers come from testcluster.New, through StartBroker or BuildCluster, and Setenv does not reach
// them. Tests of the command `varve broker` itself use WriteBrokerConfig and StartConfigured.
//
// After UseProcesses, a test's programs and brokers are subprocesses. That is only for kill -9,
// signals, rlimits and terminals, and not for `make test`.
package testcli

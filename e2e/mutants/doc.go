// Package mutants plants mistakes in the production code, one at a time, and has the simulation of
// package replica find them, or else an ordinary test.
package mutants

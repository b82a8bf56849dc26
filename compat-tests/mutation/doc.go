// Command mutation measures the quality of the tests. It injects one bug at a time into the source and runs the tests
// that should detect it.
//
//	table ─► replace the old text with the new text, using go's -overlay (no source file is modified)
//	      ─► does it still build?        no: the mutation is void, and its entry must be fixed
//	      ─► test the listed packages    failure: caught    success: survived, so a test is missing
//
// Each entry is a plausible bug and names the rule that it violates (I, F and R in reliability.md, D in behaviour.md).
// An entry for which no rule has a code names its feature instead.
// The listed tests run as they do for every change, without additional seeds or time. A mutation run is slow, so it is
// separate from the regular tests (make test-long SIZE=full LONG=mutation). TestEveryMutationApplies, which checks that
// every entry still matches the source, is one of the regular tests.
//
//	go run ./mutation                    runs all mutations; exits with 1 unless all are caught
//	go run ./mutation -run 'fence|seq'   runs the mutations whose name or rule matches
package main

// Package properties tests that the features of a sink hold in every combination. It has only tests.
//
// A seed draws a scenario: some features (features_test.go), and a history of changes and of an operator's steps (history_test.go). From
// those follow a configuration (config_test.go), the records in Kafka (records_test.go) and the rows that the manual promises
// (model_test.go). A real node runs the sink in simulated time, and the operator uses the real command line (node_test.go).
//
// A configuration is either refused with a reason, or obeys six laws (laws_test.go):
//
//  1. Nothing vanishes. Each value that the configuration keeps is in its row, in _rescued_data or in a dead letter, and each delete is
//     applied. Otherwise health is not ok.
//  2. Hidden means hidden. No object that is ever written has a hidden value, unless its table may have it.
//  3. Equal roads give equal rows: with and without bronze, after a rebuild and a fresh load, and under both classes.
//  4. Advice works. A notice's fix clears it, restores the rows, and changes nothing else.
//  5. No false alarm. A notice is open only while its condition holds.
//  6. Mistakes can be corrected. The status names a wrong setting or a missing schema. After the correction and a retry, the rows are those
//     of a sink that was right from the start, or a notice says why not (faults_test.go).
//
// hiddenvalues_test.go has a generator of its own for the values that travel in the keys of records, hiddenmigrations_test.go one for
// the migrations that move them to other columns, and hiddenchanges_test.go one for changes of the configuration.
//
// The checks use the product only to read Delta tables. All exceptions are in exceptions_test.go. A scenario that fails is shrunk, and
// printed as a line for kept_test.go.
package properties

// Package simulation tests how Sluice's features work together. It has only tests.
//
// Each seed runs the real mirror, with its node, Raft log and REST API, in the simulated time of testing/synctest. Only the database, the
// object store and the network are models. While an application writes without a pause, the seed takes random steps (steps_test.go):
// migrations, renames, rebuilds, erasures, expiry, crashes, outages, and the adoption by a cluster with a broker. It checks that:
//
//  1. every published state is one that the database had, and no replacement of a table loses rows (published_test.go);
//  2. every operation finishes while the writes go on (settle_test.go);
//  3. no masked, excluded or erased value is stored where it must not be (secrets_test.go);
//  4. a table that is wrong or stale is not ok, and health returns to ok by itself (health_test.go).
//
// To run other seeds than the usual ones:
//
//	SLUICE_SEEDS=FIRST,COUNT go test ./cmd/sluice/internal/simulation -run TestSeeds
//
// A failure prints its seed, its steps and the nodes' warnings; SLUICE_TEST_LOG=1 adds their other messages and all commits. A seed fixes
// the tables, the settings and the choice of steps. It does not fix the order in which goroutines run, so a race may need -count to recur.
package simulation

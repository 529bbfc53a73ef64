// Package simulation tests how Sluice's features work together. It has only tests.
//
// Each seed runs the real mirror, with its node, Raft log and REST API, in the simulated time of testing/synctest. Only the database, the
// object store and the network are models. While an application writes without a pause, the seed takes random steps (steps_test.go):
// migrations, renames, rebuilds, erasures, expiry, crashes, outages, and the adoption by a cluster with a broker. It checks that:
//
//  1. every published state is one that the database had, and no replacement of a table loses rows (published_test.go);
//  2. every operation finishes while the writes go on (settle_test.go);
//  3. no masked, excluded or erased value is stored where it must not be (secrets_test.go), whatever hides it, through new names,
//     detached partitions, new salts and starts without arguments, and no unrelated table waits (hiding_test.go). Column grants and
//     excluded fields are applied by the readers of databases, so grants_test.go and documents_test.go model what those return.
//     Under review, silver has no unnamed column, and under every setting a held value is recovered (review_test.go);
//  4. a table that is wrong or stale is not ok, and health returns to ok by itself (health_test.go).
//
// TestClusterSeeds runs the same tables on up to five nodes, with Kafka between the source and the sink. Its steps (clusterseeds_test.go)
// add scaling, kills, stalls, partitions, and faults of disks, brokers and writes. It also checks that:
//
//  5. after the faults, all tables catch up without a command (cluster_test.go);
//  6. no node calls a table ok that has not been updated for longer than the manual says (progress_test.go), or that lacks
//     an older change than its limit allows. No table lacks a change from before the time as of which it is complete (complete_test.go);
//  7. a majority has a leader, every acknowledged change is on every node, and each task comes to rest on one node (agreement_test.go);
//  8. the other nodes take over while the fault of one node lasts (lasting in faults_test.go). A node that cannot write is
//     avoided and named until it can, and a fault that all nodes share blames none (writefaults_test.go);
//  9. each event that an application sends to an appended topic becomes exactly one row (events_test.go), also in a table without
//     bronze, which several nodes write while it gets new columns (views_test.go). The tables without a key get sorted (sorted_test.go).
//
// TestRebuildSeeds checks that rebuilds, undos and late commits take no row from that table without a named reason (undo_test.go). Most
// seeds have a topic with several tables instead, whose properties change by a rebuild, a put or a file. After an undo or a cancellation,
// every table must have exactly the events that were sent (return_test.go).
//
// TestClusterSeedsUnderACostLimit checks that short incidents cost no table more than one of its commit intervals (pauses_test.go).
//
// TestPaceSeeds checks the law of progress: on a billed lake with default settings, with busy, quiet, empty and new topics and without
// faults, no record waits for more than twice the manual's commit interval, nor for more than 75 seconds (pace_test.go). minute_test.go
// checks that with hundreds of tables, and what they cost.
//
// CONTRIBUTING.md says how to run other seeds, and how to read a failure.
package simulation

// Package foreign tests that other engines can open the tables that we write: delta-rs, Polars and DuckDB, which all
// replay the log with delta-kernel-rs, and the Java kernel and Spark, which are independent of it. It also tests that
// we can continue after delta-rs and Spark have written to our tables.
//
// The package contains only tests. They need READERS_HOME, the folder that .ci/stack/install spark has filled, and are
// skipped without it; .ci/real sets it.
//
// tables_test.go and changingtables_test.go create tables with each feature alone and with the combinations that silver uses, and
// list which engine refuses which of them. A refusal that is not listed fails the test, and so does a listed one that does not
// happen. readers_test.go and spark_test.go compare rows, versions, change feeds and filtered reads with our own, and
// writers_test.go lets the engines write. iceberg_test.go reads the tables through the Iceberg catalog of a node, and needs
// SLUICE_ICEBERG instead. A single process for each engine reads all tables (internal/testkit/engines).
package foreign

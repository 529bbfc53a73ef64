// Package readertest tests what other engines see in the tables that the real writers of silver and gold produce. It contains only tests.
//
// Those with the build tag real use delta-rs and Spark. They need READERS_HOME, the directory that .ci/stack/install spark has filled;
// .ci/real sets it.
package readertest

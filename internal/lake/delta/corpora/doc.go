// Package corpora tests reading with tables that other projects wrote: the Delta acceptance tests (DAT), Delta's golden
// tables and the tables of the kernel's own tests. The tables are not in the repository; testdata/outcomes.txt has the
// expected content of each version. The package contains only tests.
package corpora
